# An inventory, or -e, overrides these. docs/ansible.md explains them.
grapevine_package: ""
grapevine_chain_id: grapevine
grapevine_permissioned: false
grapevine_ordering: ""
grapevine_address: "{{ ansible_host | default(inventory_hostname) }}"
grapevine_settings: {}
grapevine_api_files: {}
grapevine_output: "{{ inventory_dir }}/output"
grapevine_ready_seconds: 300

grapevine_rate: 100
grapevine_duration: 1m
grapevine_size: 250

grapevine_victims: "{{ groups.orderers[0] }}"
grapevine_remove: false
