/** A temporary nginx that balances requests over upstream ports. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { chmod, mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { requireServer } from '../../tools/test/servers.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './free-ports.ts'

/** A running nginx. */
export interface Nginx extends AsyncDisposable {
  readonly origin: string
  /** Reloads nginx with these upstream ports, and waits until it uses them. */
  setUpstreams(ports: readonly number[]): Promise<void>
}

/** Returns the `upstream` and `server` blocks of an nginx that listens on `port`. */
export type Site = (port: number, upstreams: readonly number[]) => string

/** By default, nginx keeps upstream connections alive and never retries, so every error shows. */
export async function startNginx(
  upstreams: readonly number[],
  site: Site = withoutRetries,
): Promise<Nginx> {
  const program = requireServer('nginx')
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-nginx-'))
  // Under root, the workers run as another user, and buffer large bodies in this directory.
  await chmod(directory, 0o755)
  const port = await freePorts(2)
  const origin = `http://127.0.0.1:${port}`
  const file = join(directory, 'nginx.conf')
  const write = async (ports: readonly number[]): Promise<void> => {
    await writeFile(`${file}.new`, configuration(site(port, ports), port + 1))
    await rename(`${file}.new`, file)
  }
  const readWorkerPid = (): Promise<string> =>
    eventually(async () => {
      const init = { headers: { connection: 'close' } }
      return (await fetch(`http://127.0.0.1:${port + 1}`, init)).text()
    }, 'nginx has loaded its configuration')
  await write(upstreams)
  const nginx = spawn(program, ['-p', directory, '-c', file, '-e', 'stderr'], { stdio: 'ignore' })
  const exited = once(nginx, 'exit')
  const stop = (): void => void nginx.kill('SIGTERM')
  process.once('exit', stop)
  await readWorkerPid()
  return {
    origin,
    async setUpstreams(ports) {
      const previousPid = await readWorkerPid()
      await write(ports)
      nginx.kill('SIGHUP')
      // Until it exits, the previous worker can still send requests to the previous upstreams.
      await eventually(() => !existsSync(`/proc/${previousPid}`), 'the previous worker has exited')
    },
    async [Symbol.asyncDispose]() {
      process.off('exit', stop)
      stop()
      await exited
      await rm(directory, { recursive: true, force: true })
    },
  }
}

function configuration(site: string, statusPort: number): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  return `
    daemon off;
    pid nginx.pid;
    events {}
    http {
      access_log off;
      ${temporary.map((each) => `${each}_temp_path ${each};`).join(' ')}
      server {
        listen 127.0.0.1:${statusPort};
        return 200 $pid;
      }
      ${site}
    }`
}

function withoutRetries(port: number, upstreams: readonly number[]): string {
  return `
    upstream instances {
      ${upstreams.map((each) => `server 127.0.0.1:${each} max_fails=0;`).join(' ')}
      keepalive 16;
    }
    server {
      listen 127.0.0.1:${port};
      # A reload closes idle client connections, which would race with the client's next request.
      keepalive_timeout 0;
      location / {
        proxy_pass http://instances;
        proxy_http_version 1.1;
        proxy_set_header Connection '';
        proxy_next_upstream off;
      }
    }`
}
