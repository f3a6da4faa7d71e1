apiVersion: v2
name: hotpair
description: A hotpair service as two members with storage, and a witness (docs/CONTAINERS.md)
version: 0.6.0
kubeVersion: '>=1.27.0-0'
