"""Public helpers for Docker containers and Compose projects."""

from blackstart.checking.compose import compose_up_command
from blackstart.checking.container_addresses import find_dynamic_address_uses
from blackstart.checking.container_configs import container_config_fix, without_temporary_containers
from blackstart.checking.docker import (
    BOOT_RESTART_POLICIES,
    containers_with_restart_policy,
    custom_steps_before_docker,
    custom_steps_before_unit,
    declared_compose_projects,
    docker_facts,
    docker_facts_from_view,
    docker_unit,
    is_awaited_by_docker,
    is_managed_by_other_container,
    is_started_by_unit_or_script,
    mounts_not_awaited_by_docker,
    running_permanent_containers,
    units_starting_container,
)
from blackstart.checking.recreated_containers import databases_lost_with, find_recreated_containers
from blackstart.model.hosts.container_commands import matches_compose_project
from blackstart.model.repairs.containers import STARTS_STOPPED_CONTAINERS, set_restart_policy
from blackstart.verify.verification.container_history import track_containers

__all__ = [
    "BOOT_RESTART_POLICIES",
    "STARTS_STOPPED_CONTAINERS",
    "compose_up_command",
    "container_config_fix",
    "containers_with_restart_policy",
    "custom_steps_before_docker",
    "custom_steps_before_unit",
    "databases_lost_with",
    "declared_compose_projects",
    "docker_facts",
    "docker_facts_from_view",
    "docker_unit",
    "find_dynamic_address_uses",
    "find_recreated_containers",
    "is_awaited_by_docker",
    "is_managed_by_other_container",
    "is_started_by_unit_or_script",
    "matches_compose_project",
    "mounts_not_awaited_by_docker",
    "running_permanent_containers",
    "set_restart_policy",
    "track_containers",
    "units_starting_container",
    "without_temporary_containers",
]
