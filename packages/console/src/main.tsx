/**
 * The entry point of the console's pages.
 */
import { render } from 'preact'
import { adoptTokenFromUrl } from './api/token.ts'
import { App } from './shell/app.tsx'
import { applySavedTheme } from './shell/theme.ts'

adoptTokenFromUrl()
addEventListener('hashchange', adoptTokenFromUrl)
applySavedTheme()
render(<App />, document.getElementById('app') ?? document.body)
