"""The protections of docs/THREAT_MODEL.md, through the command line, the API and PKCS#11."""
