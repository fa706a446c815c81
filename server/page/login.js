// The sign-in form.
