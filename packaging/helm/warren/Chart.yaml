apiVersion: v2
name: warren
description: Message broker for RabbitMQ's classic mirrored queues
type: application
# `make manifests` copies both from ctl/command/version.go.
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.25.0-0"
