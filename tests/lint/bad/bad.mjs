// A bad sample for eslint: a name that does not exist.
missing();
