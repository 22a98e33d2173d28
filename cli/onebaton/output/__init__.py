"""What onebaton shows and writes for people: reports, and plans for a review."""
