/**
 * Opens the console in the default browser when a person starts `holdfast dev`.
 */
import type { Environment } from 'holdfast/internal'

/** Returns true on a terminal, unless `--no-open`, `--json`, `BROWSER=none` or `CI` is set. */
export function shouldOpenConsole(
  options: { readonly open: boolean; readonly json?: boolean },
  environment: Environment,
  isTerminal: boolean,
): boolean {
  const isDisabled = !options.open || options.json === true || environment['BROWSER'] === 'none'
  return isTerminal && !isDisabled && !environment['CI']
}

/** Opens the URL. A failure is not reported, because the banner has already printed the URL. */
export async function openInBrowser(url: string): Promise<void> {
  // The second argument keeps the build from loading this ES module with `require`.
  const { default: open } = await import('open', { with: {} })
  const opener = await open(url).catch(() => undefined)
  opener?.on('error', () => undefined)
}
