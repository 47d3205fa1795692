# The package restarts a peer that runs.
- name: Install the package
  ansible.builtin.apt:
    deb: /var/cache/grapevine.deb
    allow_downgrade: true
