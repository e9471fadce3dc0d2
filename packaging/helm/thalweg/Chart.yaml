apiVersion: v2
name: thalweg
description: A Kafka-protocol broker
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.27.0-0"
