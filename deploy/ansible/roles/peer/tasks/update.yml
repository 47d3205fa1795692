- name: Install the package
  ansible.builtin.import_tasks: install.yml

- name: Write the settings
  ansible.builtin.import_tasks: settings.yml

- name: Restart the peer with its new settings
  ansible.builtin.systemd:
    name: grapevine
    state: restarted
  when: peer_settings is changed

- name: Wait for the peer
  ansible.builtin.import_tasks: ready.yml
