package site

import "github.com/lbnode/lbnode/change/naming"

// Names gives the objects of sites the names by which users know them.
type Names = naming.Names
