- name: Write the settings
  ansible.builtin.template:
    src: config.toml.j2
    dest: "{{ peer_config }}"
    mode: "0644"
  register: peer_settings
