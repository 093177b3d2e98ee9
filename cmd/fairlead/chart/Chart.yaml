apiVersion: v2
name: fairlead
description: A multi-tenant job platform that isolates tenants from each other
type: application
version: "0.19.0"
appVersion: "0.19.0"
kubeVersion: ">=1.30.0-0"
home: https://github.com/fairlead/fairlead
