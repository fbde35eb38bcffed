/**
 * Chooses the environment variables that a project needs in order to start.
 *
 * Values are never copied from the project's files, since they may be secrets. The scenario refers
 * to the file, and adds made-up values for the variables that it leaves out.
 */
import { basename } from 'node:path'
import { parseEnv } from 'node:util'
import type { ProjectFiles } from './project-files.ts'
import type { Command } from './scripts.ts'

/** The variables of a scenario. */
export interface Variables {
  readonly envFile: string | undefined
  readonly env: Readonly<Record<string, string>>
  /** The variables that the code reads without a default, and that have no value. */
  readonly unset: readonly string[]
}

const SECRET = 'a-made-up-secret-for-simulations'
/** Stands for the mail server, which many programs contact at startup and can do without. */
export const MAIL_HOST = 'mail.invalid'
const DATABASE = '(?:DB|DATABASE|PG|POSTGRES(?:QL)?|TYPEORM|SQL)_?'

/** The value for each kind of variable. The simulator accepts any host, user and password. */
const VALUES: readonly (readonly [RegExp, string])[] = [
  [
    new RegExp(`${DATABASE}(?:UR[LI]|CONNECTION_?(?:STRING|URL))`),
    'postgres://app:app@localhost:5432/app',
  ],
  [new RegExp(`${DATABASE}HOST`), 'localhost'],
  [new RegExp(`${DATABASE}PORT`), '5432'],
  [new RegExp(`${DATABASE}(?:DIALECT|TYPE|CLIENT)`), 'postgres'],
  [new RegExp(`${DATABASE}(?:USER|PASS|PWD|NAME|DATABASE|DB$)|^DATABASE$`), 'app'],
  [/^(?:APP_|SERVER_|API_|HTTP_)?PORT$/, '3000'],
  [/(?:SMTP|MAIL(?:ER)?)_?(?:HOST|SERVER)(?:NAME)?$/, MAIL_HOST],
  [/^NODE_ENV$/, 'development'],
  [/EXPIR/, '3600'],
  [/ROUNDS/, '4'],
  [/SECRET(?!.*(?:PATH|FILE))|(?:JWT|TOKEN|API|SESSION|STRIPE)_?KEY|CLIENT_?ID$/, SECRET],
]

const VARIABLE =
  /(?:\benv\.|\benv\[['"]|\.get(?:OrThrow)?(?:<\w+>)?\(['"])([A-Z][A-Z\d_]+)\b(?:['"]\]?)?(\s*(?:\|\||\?\?|===?|!==?))?/g
const DESTRUCTURED = /\{([^{}]*)\}\s*=\s*process\.env\b/g

/** Returns the variables for the command that starts the project. */
export function findVariables(project: ProjectFiles, command: Command): Variables {
  const envFile =
    command.envFile && project.isFile(command.envFile) ? command.envFile : findEnvFile(project)
  const given = parseEnv(envFile === undefined ? '' : project.read(envFile))
  const text = [...project.sources.values()].join('\n')
  const required = [
    ...Array.from(text.matchAll(VARIABLE), ([, name = '', fallback]) => (fallback ? [] : [name])),
    ...Array.from(
      text.matchAll(DESTRUCTURED),
      ([, names = '']) => names.match(/\b[A-Z][A-Z\d_]+\b(?!\s*=)/g) ?? [],
    ),
  ].flat()
  const env: Record<string, string> = {}
  const unset: string[] = []
  for (const name of [...new Set(['NODE_ENV', ...required, ...Object.keys(given)])].toSorted()) {
    const value = VALUES.find(([pattern]) => pattern.test(name))?.[1]
    if (value !== undefined && !isUsable(given[name], value)) env[name] = value
    else if (given[name] === undefined && command.env?.[name] === undefined) unset.push(name)
  }
  return { envFile, env: { ...env, ...command.env }, unset }
}

/** An example file often has a placeholder, or settings for another database. */
function isUsable(given: string | undefined, suggested: string): boolean {
  if (given === undefined || given === '' || /[<>${}[\]]/.test(given)) return false
  if (suggested === MAIL_HOST) return false
  if (/^\d+$/.test(suggested)) return /^\d/.test(given)
  if (suggested.startsWith('postgres://'))
    return given.startsWith('postgres') && URL.canParse(given)
  // A small number is a setting, such as `API_KEY_LIMIT`.
  if (suggested === SECRET && /^\d{1,4}$/.test(given)) return true
  // Applications often reject a short secret, and a vendor's key without its prefix, such as `sk_`.
  if (suggested === SECRET)
    return (
      given.length >= SECRET.length ||
      /^[a-z]{2,5}[_-](?!secret|key)/.test(given.replace(/^(?:your|my|some|test)/, ''))
    )
  return suggested !== 'postgres' || /^p(?:g|ostgres)/.test(given)
}

/** An example file is preferred, because it is committed and so gives everyone the same runs. */
function findEnvFile({ paths }: ProjectFiles): string | undefined {
  const files = paths.filter((path) => !/prod|stag|test|document|mongo|docker/i.test(path))
  const patterns = [
    /^\.?env[.-](?:example|sample|template|dist|default)|^\.?(?:example|sample)\.env$/,
    /^\.env$/,
    /^\.env\./,
  ]
  return patterns.flatMap((pattern) => files.filter((path) => pattern.test(basename(path))))[0]
}
