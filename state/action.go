package state

// An action is something that a route does to a request in addition to forwarding it to a pool. Each action is a field
// of RouteSpec with its own type, whose zero value does nothing.

// RouteAction is a human-readable description of one action of a route.
type RouteAction struct {
	Name string // JSON name of the action's field
	Text string
}

// action is the configuration side of a route action. Package proxy/action applies actions to requests.
type action interface {
	// normalize fills in defaults. The behavior of normalize and check must not change, because Raft log replay depends
	// on it.
	normalize()
	// check adds validation errors to c. The argument at is the JSON Pointer of the action's field.
	check(c *checks, at string, r *RouteSpec)
	// text returns a short description of the action, or "" if the action is not in use.
	text(r *RouteSpec) string
}

type namedAction struct {
	at string // JSON Pointer of the action's field
	action
}

// Actions describes the actions that the route uses.
func (s *RouteSpec) Actions() []RouteAction {
	all := s.actions()
	return describe(all[:], s)
}

// ActionNames returns the field names of all actions of routes and of frontends.
func ActionNames() (route, frontend []string) {
	for _, a := range new(RouteSpec).actions() {
		route = append(route, a.at[1:])
	}
	for _, a := range new(FrontendSpec).actions() {
		frontend = append(frontend, a.at[1:])
	}
	return route, frontend
}
