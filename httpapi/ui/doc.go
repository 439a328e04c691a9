// Package ui is the dashboard at /ui/ of the admin API: plain HTML, CSS and JavaScript modules in the binary, which the
// browser runs as they are written here.
//
// [Handler] serves the files, to anybody: they hold nothing but the page. All that it shows comes from the admin API of
// the node that serves it, with the token that the person gives it, so the dashboard can do nothing that lbctl cannot.
// The page loads nothing from elsewhere, and its Content-Security-Policy has the browser refuse to.
//
// In static, app.js is the page, store.js what it knows, api.js the only place that talks to the API, dom.js the only one
// that makes elements. Tables (grid.js) and forms (form.js) serve all kinds of objects, from kinds.js and the API's schemas. Every
// change goes through dialog.js. The tests in a browser are test/e2e/dashboard_test.go.
package ui
