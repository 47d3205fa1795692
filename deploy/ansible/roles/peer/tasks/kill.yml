- name: Check the names of the victims
  ansible.builtin.assert:
    that: grapevine_victims.split(',') | difference(groups.peers) | length == 0
    fail_msg: "grapevine_victims is {{ grapevine_victims }}: want hosts of the group peers, with commas between them."
    quiet: true
  run_once: true

- name: End the peer with SIGKILL; systemd starts it again after 10 s
  ansible.builtin.command: systemctl kill --kill-who=main --signal=KILL grapevine
  changed_when: true
  when: inventory_hostname in grapevine_victims.split(',')
