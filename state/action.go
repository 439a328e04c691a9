package state

// A route may do more to requests than sending them to a pool. Each such action is a field of RouteSpec with a type of its own,
// whose zero value does nothing.

// RouteAction says for people what a route does.
type RouteAction struct {
	Name string // of the field
	Text string
}

// action is what there is to know of an action here. What it does to a request is up to package proxy/action.
type action interface {
	// normalize fills in defaults. It is a part of the log's format, and so is check.
	normalize()
	// check adds what is wrong; at points to the field.
	check(c *checks, at string, r *RouteSpec)
	// text says in a few words what the action does; "" = nothing.
	text(r *RouteSpec) string
}

type namedAction struct {
	at string // the pointer to its field
	action
}

// actions are all that there are. An array needs no allocation.
func (s *RouteSpec) actions() [12]namedAction {
	return [...]namedAction{
		{"/request_headers", &s.RequestHeaders},
		{"/response_headers", &s.ResponseHeaders},
		{"/rewrite", &s.Rewrite},
		{"/redirect", &s.Redirect},
		{"/split", sharing{s}},
		{"/mirror", &s.Mirror},
		{"/rate_limit", &s.RateLimit},
		{"/access", &s.Access},
		{"/auth", &s.Auth},
		{"/error_pages", &s.ErrorPages},
		{"/maintenance", maintaining{&s.Maintenance}},
		{"/compress", &s.Compress},
	}
}

// Actions says what the route does to requests, and nothing of what it does not.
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
