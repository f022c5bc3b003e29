apiVersion: v2
name: kvd
description: A cluster of the key-value server kvd, with TLS and logins
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.25.0-0"
