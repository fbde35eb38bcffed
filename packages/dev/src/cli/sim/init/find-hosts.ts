/**
 * Finds the hosts of the vendors that a project calls. Only the host of a URL is taken, because the
 * rest may contain a secret.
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

/** Variables that hold an address of the application itself, or of its front end. */
const OWN_ADDRESS =
  /ORIGIN|FRONTEND|CALLBACK|REDIRECT|^(?:NEXT_PUBLIC_)?(?:APP|BASE|CLIENT|SITE)_URL$/

/** The start of a URL that is passed to an HTTP client. */
const CALLED_URL =
  /(?:\b(?:fetch|axios|got|ky)(?:\.\w+)?\(|\bbaseURL:)\s*['"`](https?:\/\/[\w.:-]+)[/?'"`]/g

/** Returns the hosts that the project's packages, environment file and HTTP calls name. */
export function findVendorHosts(
  project: ProjectFiles,
  envFile: string | undefined,
): readonly string[] {
  const variables = Object.entries(parseEnv(envFile === undefined ? '' : project.read(envFile)))
  const urls = [
    ...variables.flatMap(([name, value = '']) => (OWN_ADDRESS.test(name) ? [] : value)),
    ...[...project.sources.values()].flatMap((text) =>
      Array.from(text.matchAll(CALLED_URL), ([, url = '']) => url),
    ),
  ].flatMap((text) => (/^https?:\/\//.test(text) && URL.parse(text)) || [])
  const hosts = [
    ...Object.entries(VENDORS).flatMap(([name, host]) => (project.dependsOn(name) ? host : [])),
    ...urls.filter(({ hostname }) => !LOCAL_HOST.test(hostname)).map(({ host }) => host),
  ]
  return [...new Set(hosts)]
}
