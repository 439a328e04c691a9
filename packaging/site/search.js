// The search reads a leading dash as "without", and finds nothing for a flag such as --rate-limit. Remove the dashes.
document.addEventListener("input", (/** @type {Event} */ event) => {
  const field = event.target;
  if (field instanceof HTMLInputElement && field.name === "query" && field.value.includes("--")) {
    field.value = field.value.replace(/(^|\s)--/g, "$1");
  }
});
