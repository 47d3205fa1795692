# The check of a release passes only if the publisher has signed the checksums, and the files have them.
publish() {
	echo "$1" >grapevine-1-linux-amd64.tar.gz
	sha256sum grapevine-1-linux-amd64.tar.gz >grapevine-1.sha256
}
check() { # a condition ignores set -e, as a user's shell does
	run docs/install.md#checking-a-release 1
}

ssh-keygen -q -t ed25519 -N '' -f publisher
publish genuine
ssh-keygen -q -Y sign -f publisher -n grapevine-release grapevine-1.sha256
check

echo forged >grapevine_1-1_amd64.deb
if check; then exit 1; fi
rm grapevine_1-1_amd64.deb

echo forged >grapevine-1-linux-amd64.tar.gz
if check; then exit 1; fi

publish forged
if check >check.out || grep OK check.out; then exit 1; fi
