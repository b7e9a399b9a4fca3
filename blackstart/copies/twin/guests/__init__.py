"""Test the guests of a hypervisor: its twin starts them, and each virtual machine gets a twin too.

- The live hypervisor: ``survey`` lists the virtual machines, which ``libvirt`` and ``proxmox``
  parse into the ``model``. ``answers`` reads what each one answers on the network.
- The hypervisor's twin: ``hypervisor`` is what a boot calls. It uses ``starts`` for quorum and
  virtual machines, and ``containers``.
- A virtual machine's own twin, its *sibling*: ``images`` (disks), ``sibling`` (QEMU), and
  ``appliance``, which follows a boot without a login.
"""
