"""What onebaton knows of each series of OpenNebula: one file in ``releases/`` for each."""
