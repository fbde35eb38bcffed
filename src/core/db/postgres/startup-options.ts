/**
 * Finds the settings that a connection has asked for at startup, and that a pooler has rejected or may have dropped.
 * Each transaction then applies them.
 *
 * The `options` of a URL also carry text for the pooler itself, such as Neon's `endpoint=…` or Supavisor's
 * `--reference=…`, which the server must never see.
 */
import type { ClientConfig } from 'pg'
import { HoldfastError } from '../../base/errors/error.ts'
import type { PgConnection } from './connection.ts'
import type { Settings } from './session.ts'

/** The settings that `pg` sends at startup, besides `options`. */
const TIMEOUTS = [
  'statement_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
] as const

/** Matches one option. Spaces separate options, unless a backslash escapes them. */
const OPTION = /(?:-c\s+)?(?:\\.|[^\s\\])+/gs

const SETTING = /^(?:-c\s*|--)(\w[\w.-]*)=(.*)$/s

/** Another client of a pooler may have left a role on the server connection. This restores that of the startup. */
const RESET_ROLE = `select set_config('role', null, true)`

/** Supavisor reads these although they have the form of a setting. The server refuses any other unknown name. */
const POOLER_SETTINGS = new Set(['reference', 'log_level', 'client_tls', 'client_ip'])

/** A word for the pooler. If a misspelled search path passed as one, a preview would run the jobs of production. */
const POOLER_WORD = /^(?![^=]*(?:schema|path))[a-z]/i

/** Returns the configuration for a pooler that rejects settings. It keeps what is meant for the pooler. */
export function withoutSettings<Config extends ClientConfig>(config: Config): Config {
  const kept = splitOptions(config).filter((option) => !option.startsWith('-'))
  const timeouts = Object.fromEntries(TIMEOUTS.map((name) => [name, undefined]))
  return { ...config, ...timeouts, options: kept.join(' ') }
}

/**
 * Returns the settings that each transaction of a connection through a pooler must apply.
 *
 * @throws HF_CONFIG_INVALID (effect none) for a switch that is no setting, and for a role that the server has not got.
 */
export async function findMissingSettings(
  connection: PgConnection,
  config: ClientConfig,
): Promise<Settings> {
  const timeouts = TIMEOUTS.filter((name) => Boolean(config[name])).map(
    (name) => [name, String(config[name])] as const,
  )
  const settings = splitOptions(config).flatMap(parseOption)
  const [, role] = settings.findLast(([name]) => name === 'role') ?? []
  if (role !== undefined && role !== (await readStartupRole(connection))) throw roleOptionError()
  const missing = settings.filter(([name]) => name !== 'role' && !POOLER_SETTINGS.has(name))
  return [...missing, ...timeouts]
}

async function readStartupRole(connection: PgConnection): Promise<string | undefined> {
  const [, selected] = await connection.runPipelined<{ role: string }>([
    { text: RESET_ROLE, params: [] },
    { text: `select current_setting('role') as role`, params: [] },
  ])
  return selected?.rows[0]?.role
}

function splitOptions({ options = '' }: ClientConfig): readonly string[] {
  return options.match(OPTION) ?? []
}

function parseOption(option: string): Settings {
  const [, name, value] = SETTING.exec(option) ?? []
  if (name !== undefined && value !== undefined)
    return [[name.toLowerCase().replaceAll('-', '_'), value.replaceAll(/\\(.)/gs, '$1')]]
  if (POOLER_WORD.test(option)) return []
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: "behind a connection pooler, the URL's `options` has a setting in an unknown form",
    fix: 'Write each one as `-c name=value`.',
  })
}

/** Tenancy, fences and migrations reset the role, which would select the login role instead. */
function roleOptionError(): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: "the connection pooler does not pass on the role in the URL's `options`",
    fix: 'Make it the default of the login role instead: ALTER ROLE <login> SET role = <role>',
  })
}
