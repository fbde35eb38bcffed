/**
 * Finds the HTTP hosts that a project's environment file names. Only host names are taken, because
 * the rest of a URL may contain a secret.
 */
import { parseEnv } from 'node:util'
import type { ProjectFiles } from './project-files.ts'

const LOCAL_HOST = /^(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\])$/

/** The hosts that the packages of some vendors call. */
const VENDORS = {
  stripe: 'api.stripe.com',
  resend: 'api.resend.com',
  cloudinary: 'api.cloudinary.com',
  '@sendgrid/mail': 'api.sendgrid.com',
  twilio: 'api.twilio.com',
  openai: 'api.openai.com',
}

/** Returns the hosts of the vendors whose packages the project uses. */
export function findVendorHosts(project: ProjectFiles): readonly string[] {
  return Object.entries(VENDORS).flatMap(([name, host]) => (project.dependsOn(name) ? host : []))
}

/** Returns the hosts other than this machine, which the program may send requests to. */
export function findOutboundHosts(
  project: ProjectFiles,
  envFile: string | undefined,
): readonly string[] {
  const values = Object.values(parseEnv(envFile === undefined ? '' : project.read(envFile)))
  const hosts = values.flatMap((value = '') =>
    /^https?:\/\//.test(value) && URL.canParse(value) ? [new URL(value).hostname] : [],
  )
  return [...new Set(hosts)].filter((host) => !LOCAL_HOST.test(host))
}
