/**
 * The color theme. It follows the operating system until the user chooses one.
 */
const KEY = 'holdfast.theme'

/** Restores the user's choice. */
export function applySavedTheme(): void {
  const theme = localStorage.getItem(KEY)
  if (theme !== null) document.documentElement.dataset['theme'] = theme
}

/** Switches between the light and the dark theme. */
export function toggleTheme(): void {
  const preferred = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light'
  localStorage.setItem(KEY, (localStorage.getItem(KEY) ?? preferred) === 'dark' ? 'light' : 'dark')
  applySavedTheme()
}
