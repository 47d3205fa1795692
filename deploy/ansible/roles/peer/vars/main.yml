# Where the Debian package has its files.
peer_home: /var/lib/grapevine
peer_config: /etc/grapevine/config.toml
# The directory of grapevine_api_files.
peer_api_files: /etc/grapevine/api
# The files of the load.
peer_load: /var/lib/grapevine-load
# The address of a host, as a multiaddr without the port.
peer_multiaddr: >-
  /{{ 'ip6' if ':' in grapevine_address else 'ip4' if grapevine_address is match('[0-9.]+$') else 'dns' }}/{{ grapevine_address }}
