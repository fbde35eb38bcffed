/** Installs the servers that integration tests need and that are missing. */
import { spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { cpSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { findServer, INSTALL_DIRECTORY, type Server } from './servers.ts'

/** Debian has no API server, SeaweedFS or actionlint, and old versions of Compose, Go and Buildah. */
const CONDA_FORGE_ONLY: ReadonlySet<Server> = new Set([
  'kubernetes-server',
  'docker-compose',
  'seaweedfs',
  'go',
  'buildah',
  'actionlint',
])

/** Installs each missing server from Debian, conda-forge or Maven Central. Throws if that fails. */
export function installServers(servers: readonly Server[]): void {
  for (const server of servers) {
    if (findServer(server) !== undefined) continue
    console.log(`Installing ${server}`)
    if (server === 'kafka') {
      installKafka()
      continue
    }
    const isInCondaForge = !['chromium', 'prometheus'].includes(server)
    const isInstalled =
      // Installing these packages would start a system service.
      ((server === 'nginx' || server === 'prometheus') && unpackDebianPackage(server)) ||
      (!CONDA_FORGE_ONLY.has(server) && installWithApt(server)) ||
      (isInCondaForge && installFromCondaForge(server))
    if (!isInstalled || findServer(server) === undefined) {
      const alternative = isInCondaForge ? ', or micromamba on PATH' : ''
      throw new Error(
        `Could not install ${server}. That takes root or passwordless sudo on a Debian release that has the ` +
          `package${alternative}. You can also install it yourself and add its directory to PATH.`,
      )
    }
  }
}

/** Installs a missing tool, and returns its path. Throws if that fails. */
export function installTool(tool: keyof typeof TOOLS): string {
  if (findServer(tool) === undefined) {
    console.log(`Installing ${tool}`)
    installInto(tool, TOOLS[tool].install)
  }
  const program = findServer(tool)
  if (program !== undefined) return program
  throw new Error(
    `Could not install ${tool}. That takes ${TOOLS[tool].needs}. You can also install it yourself and add it to PATH.`,
  )
}

const TOOLS = {
  // Debian 12's does not support prepared statements.
  'pgbouncer-trixie': fromDebian13('pgbouncer', 'libcares2', 'libevent-2.1-7t64', 'libssl3t64'),
  hurl: {
    needs: 'Cargo, libclang, and the development packages of OpenSSL and libxml2',
    // A debug build takes a fraction of the time, and is fast enough.
    install: (directory: string) =>
      run(['cargo', 'install', 'hurl@8.0.1', '--locked', '--debug', '--root', directory]),
  },
  schemathesis: {
    needs: 'Python 3.15 with venv',
    install: (directory: string) => installFromPyPi(directory, 'schemathesis==4.32.5'),
  },
  // The version is part of the name, so that an older Patroni on PATH is never used.
  'patroni-4.1.6': {
    needs: 'Python 3.15 with venv',
    install: (directory: string) =>
      installFromPyPi(directory, 'patroni[etcd3]==4.1.6', 'psycopg2-binary==2.9.13') &&
      run(['ln', '-s', 'patroni', join(directory, 'bin/patroni-4.1.6')]),
  },
}

function fromDebian13(...packages: readonly string[]): {
  readonly needs: string
  readonly install: (directory: string) => boolean
} {
  return {
    needs: 'apt-get and the package debian-archive-keyring',
    install: (directory) =>
      run([join(import.meta.dirname, 'install-trixie.sh'), directory, ...packages]),
  }
}

function installFromPyPi(directory: string, ...requirements: readonly string[]): boolean {
  return (
    run(['python3', '-m', 'venv', directory]) &&
    run([join(directory, 'bin/pip'), 'install', '--quiet', '--no-compile', ...requirements])
  )
}

/** Installs a Debian package. Returns false if that fails. */
export function installWithApt(name: string): boolean {
  const sudo = process.getuid?.() === 0 ? [] : ['sudo', '--non-interactive']
  const apt = [...sudo, 'env', 'DEBIAN_FRONTEND=noninteractive', 'apt-get', '-qq']
  return (
    run([...apt, 'update']) && run([...apt, 'install', '--yes', '--no-install-recommends', name])
  )
}

function installKafka(): void {
  const hasMaven = spawnSync('mvn', ['--version']).status === 0 || installWithApt('maven')
  if (!hasMaven || !installInto('kafka', downloadKafka))
    throw new Error(
      'Could not install Kafka. That takes Java 25 or later, Maven, and access to Maven Central.',
    )
}

function downloadKafka(directory: string): boolean {
  const copy = (from: string, to: string): void =>
    cpSync(join(import.meta.dirname, from), join(directory, to))
  copy('kafka-pom.xml', 'pom.xml')
  copy('kafka-run-class.sh', 'bin/holdfast-kafka-run-class')
  return run(
    ['mvn', '-q', '-B', 'dependency:copy-dependencies', '-DoutputDirectory=libs'],
    directory,
  )
}

function installFromCondaForge(server: Server): boolean {
  const spec = server
    .replace('postgresql-', 'postgresql=')
    .replace('etcd-server', 'etcd')
    .replace('python3', 'python')
    .replace(/^go$/, 'go-nocgo')
  const channel = ['--override-channels', '--channel', 'conda-forge']
  return installInto(server, (directory) =>
    run(['micromamba', 'create', '--quiet', '--yes', '--prefix', directory, ...channel, spec]),
  )
}

function unpackDebianPackage(server: Server): boolean {
  return installInto(server, (directory) => {
    mkdirSync(directory)
    return (
      run(['apt-get', '-qq', 'download', server], directory) &&
      run(['dpkg-deb', '--extract', ...readdirSync(directory), '.'], directory)
    )
  })
}

/** Installs into a new directory and then links to it, so that no other run finds a partial installation. */
function installInto(server: Server, install: (directory: string) => boolean): boolean {
  mkdirSync(INSTALL_DIRECTORY, { recursive: true })
  const directory = join(INSTALL_DIRECTORY, `${server}-${randomUUID().slice(0, 8)}`)
  if (!install(directory)) {
    rmSync(directory, { recursive: true, force: true })
    return false
  }
  symlinkSync(directory, `${directory}.link`)
  renameSync(`${directory}.link`, join(INSTALL_DIRECTORY, server))
  return true
}

function run([program = '', ...args]: readonly string[], cwd?: string): boolean {
  const { status, error } = spawnSync(program, args, { cwd, stdio: 'inherit' })
  if (error !== undefined) console.error(`Could not run ${program}: ${error.message}`)
  return status === 0
}
