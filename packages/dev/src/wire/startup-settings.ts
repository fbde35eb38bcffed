/**
 * Reads the settings that a client asks for when it connects.
 */

/** The parameters of a startup message that are not settings. */
const NOT_SETTINGS = new Set(['user', 'database', 'options', 'replication'])

/** Returns the settings of a startup message, including those in `options`, such as `-c a=b`. */
export function readSettings(parameters: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const options = (parameters.get('options') ?? '').matchAll(/(?:-c\s*|--)([\w.-]+)=((?:\\.|\S)*)/g)
  const settings = new Map([
    ...[...options].map(
      ([, name = '', value = '']) =>
        [name.replaceAll('-', '_'), value.replaceAll(/\\(.)/g, '$1')] as const,
    ),
    ...[...parameters].filter(([name]) => !NOT_SETTINGS.has(name)),
  ])
  // Most drivers send the default encoding, and each setting slows down every switch of sessions.
  if (/^'?utf-?8'?$/i.test(settings.get('client_encoding') ?? ''))
    settings.delete('client_encoding')
  return settings
}
