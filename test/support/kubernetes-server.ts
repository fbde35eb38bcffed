/** A temporary Kubernetes API server on etcd. It has no controllers or nodes, so no pod runs. */
import { spawn } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Agent, request } from 'undici'
import { requireServer } from '../../tools/test/servers.ts'
import { startEtcd } from './etcd-server.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './free-ports.ts'

/** The fields that every resource has. */
export interface Manifest {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: { readonly name: string; readonly namespace?: string | undefined }
}

/** A response of the API server. */
export interface ApiResponse {
  readonly status: number
  readonly body: string
  readonly warnings: readonly string[]
}

/** A running API server. */
export interface KubernetesServer extends AsyncDisposable {
  /** Creates or updates a resource with server-side apply. An unknown field is an error. */
  apply(manifest: Manifest): Promise<ApiResponse>
}

/** Starts the server, and resolves when it is ready. */
export async function startKubernetes(): Promise<KubernetesServer> {
  await using resources = new AsyncDisposableStack()
  const directory = resources.use(mkdtempDisposableSync(join(tmpdir(), 'holdfast-k8s-'))).path
  const etcd = resources.use(await startEtcd(1))
  const port = await freePorts(1)
  const token = randomUUID()
  const [keyFile, tokenFile] = [join(directory, 'accounts.key'), join(directory, 'tokens.csv')]
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  writeFileSync(keyFile, privateKey.export({ type: 'sec1', format: 'pem' }))
  writeFileSync(tokenFile, `${token},admin,admin,system:masters\n`)
  const flags = {
    'etcd-servers': etcd.endpoints.join(','),
    'bind-address': '127.0.0.1',
    'advertise-address': '192.0.2.1',
    'endpoint-reconciler-type': 'none',
    'secure-port': port,
    'cert-dir': directory,
    'token-auth-file': tokenFile,
    'service-account-issuer': 'https://kubernetes.test',
    'service-account-key-file': keyFile,
    'service-account-signing-key-file': keyFile,
    'service-cluster-ip-range': '10.96.0.0/24',
  }
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
  const server = spawn(requireServer('kubernetes-server'), args, {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  let log = ''
  server.stderr.on('data', (chunk: Buffer) => (log = (log + chunk.toString()).slice(-2_000)))
  const exited = once(server, 'exit')
  const kill = (): void => void server.kill('SIGKILL')
  process.once('exit', kill)
  resources.defer(async () => {
    process.off('exit', kill)
    kill()
    await exited
  })
  // The server has signed its own certificate.
  const dispatcher = new Agent({ connect: { rejectUnauthorized: false } })
  resources.defer(() => dispatcher.close())
  const send = async (method: string, path: string, body?: object): Promise<ApiResponse> => {
    const headers = {
      authorization: `Bearer ${token}`,
      'content-type': 'application/apply-patch+yaml',
    }
    const options = { method, headers, dispatcher, body: JSON.stringify(body) }
    const response = await request(`https://127.0.0.1:${port}${path}`, options)
    const warnings = [response.headers['warning'] ?? []].flat()
    return { status: response.statusCode, body: await response.body.text(), warnings }
  }
  await eventually(async () => {
    if (server.exitCode !== null) return true
    return (await send('GET', '/readyz').catch(() => undefined))?.status === 200
  }, 'the API server is ready')
  if (server.exitCode !== null) throw new Error(`the API server exited:\n${log}`)
  const owned = resources.move()
  return {
    apply: (manifest) => send('PATCH', pathOf(manifest), manifest),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

function pathOf({ apiVersion, kind, metadata: { name, namespace } }: Manifest): string {
  const group = apiVersion === 'v1' ? '/api/v1' : `/apis/${apiVersion}`
  const scope = namespace === undefined ? '' : `/namespaces/${namespace}`
  const plural = `${kind.toLowerCase().replace(/y$/, 'ie')}s`
  return `${group}${scope}/${plural}/${name}?fieldManager=test&fieldValidation=Strict`
}
