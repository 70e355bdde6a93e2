"""The settings of the Jupyter server in the image, with or without a hub."""

c = get_config()  # noqa: F821 (Jupyter defines it for a configuration file)

c.ServerApp.jpserver_extensions = {"pghc": True}
# Each closed notebook keeps a kernel of 160 MB. The cluster belongs to the server, so a kernel may end
c.MappingKernelManager.cull_idle_timeout = 3600
# SQLite hangs on some NFS homes
c.NotebookNotary.db_file = ":memory:"
