apiVersion: v2
name: railgun
description: Nodes of Railgun that form one cluster by themselves
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.29.0-0"
