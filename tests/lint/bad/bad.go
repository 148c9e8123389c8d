package bad
func  bad(n int) { n = n }
