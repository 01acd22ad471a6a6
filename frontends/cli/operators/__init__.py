"""Commands with which operators monitor and repair a running site."""
