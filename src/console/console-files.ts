/**
 * Loads the console's pages. The build copies them into the package as a module, so they survive any bundler.
 */

/** Returns the text of each file by its name. Fonts are in Base64. */
export async function loadConsoleFiles(): Promise<ReadonlyMap<string, string>> {
  return (await import('holdfast-console')).FILES
}
