- name: Make the directory of the API's files
  ansible.builtin.file:
    path: "{{ peer_api_files }}"
    state: directory
    group: grapevine
    mode: "0750"
  when: grapevine_api_files | length > 0

# The peer rereads them, so a change needs no restart.
- name: Copy the API's files
  ansible.builtin.copy:
    src: "{{ item.value }}"
    dest: "{{ peer_api_files }}/{{ item.key }}"
    group: grapevine
    mode: "0640"
  loop: "{{ grapevine_api_files | dict2items }}"
  diff: false

- name: Write the settings
  ansible.builtin.template:
    src: config.toml.j2
    dest: "{{ peer_config }}"
    mode: "0644"
  register: peer_settings
