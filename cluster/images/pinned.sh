# The images that come from a registry, and the local ones that serve in their place. up.sh and builder.sh source it.
# shellcheck shell=bash disable=SC2034  # used where it is sourced

# Kubernetes 1.34 is the newest version on which the lab is tested.
# The digest is the one that kind's release 0.33 names
stock=kindest/node:v1.34.11@sha256:44e222ee2132dab25ff87301682f89eb82c7880ea3a1bf543bfe9708fd08d67d
# The image of node-image/build.sh
own_image=kindest/node:v1.34.3-debian

# Debian 13, and its copy that node-image/build.sh makes
stock_base=debian@sha256:3a39a0592364683e6bab97937b72cad5a8fa6dcbbee90edb3bb48c7f8e94f258
own_base=pghc-node/debian
