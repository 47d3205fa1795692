# A whole experiment. If a step fails, the peers stay as they are, to be looked at.
- ansible.builtin.import_playbook: up.yml
- ansible.builtin.import_playbook: load.yml
- ansible.builtin.import_playbook: kill.yml
- ansible.builtin.import_playbook: report.yml
- ansible.builtin.import_playbook: down.yml
