"""The front-end machines: their image, their platform, their files, and the ways into them."""
