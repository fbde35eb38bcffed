/**
 * Builds and runs images with Buildah and runc, without a daemon or an image registry. It needs root.
 *
 * The base image is a substitute for `node:26-slim`, made of this machine's Node.js, npm and shell.
 * Containers have their own processes and file system, and share the machine's network.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { installServers } from '../../tools/test/install-servers.ts'
import { requireServer } from '../../tools/test/servers.ts'
import { emptyProject } from './project.ts'

/** A built image. */
export interface Image {
  /** Runs a command, by default the image's own, and returns its output. Throws unless it exits with 0. */
  run(command?: readonly string[], env?: Readonly<Record<string, string>>): Promise<string>
  /** Sends SIGTERM to process 1 of the running container. */
  terminate(): Promise<void>
}

const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt'

/** Buildah's default limits can be above those of the machine. */
const OPTIONS =
  '--signature-policy policy.json --pull=never --network host --ulimit nproc=4096:4096 --ulimit nofile=4096:4096'

const CREATE_BASE_IMAGE = String.raw`
  mkdir -p base/{usr/local/bin,usr/local/lib/node_modules,root} && mkdir -m 1777 base/tmp
  programs=$(echo /bin/{sh,cp,find,rm,ln,sed,dirname,uname,readlink} /usr/bin/env)
  libraries=$(ldd "$(command -v node)" $programs | grep -oP '\s\K/\S+' | sort -u)
  cp -L --parents $programs $libraries /lib/*-linux-gnu/librt.so.1 /etc/ld.so.cache ${CERTIFICATES} base
  cp -L "$(command -v node)" base/usr/local/bin
  cp -a "$(dirname "$(readlink -f "$(command -v npm)")")/.." base/usr/local/lib/node_modules/npm
  ln -s ../lib/node_modules/npm/bin/npm-cli.js base/usr/local/bin/npm
  printf 'root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/tmp:/bin/sh\n' > base/etc/passwd
  buildah from --name base scratch
  buildah copy base base /
  buildah config --env PATH=/usr/local/bin:/usr/bin:/bin --env NODE_EXTRA_CA_CERTS=${CERTIFICATES} base
  buildah commit --signature-policy policy.json --rm base docker.io/library/node:26-slim
  echo "registry=$(npm config get registry)" > npmrc`

type Shell = (script: string) => Promise<string>

let prepared: Promise<Shell> | undefined
let imageCount = 0

/** Builds the Dockerfile in a folder. */
export async function buildImage(folder: string): Promise<Image> {
  const shell = await (prepared ??= prepare())
  const name = `image-${++imageCount}`
  await shell(`
    buildah build ${OPTIONS} --secret id=npmrc,src=npmrc --tag ${name} ${quote(folder)}
    buildah from ${OPTIONS} --name ${name} localhost/${name}`)
  const ownCommand: string[] = JSON.parse(await shell(`buildah inspect ${name}`)).OCIv1.config.Cmd
  const state = `root="$PWD/${name}"`
  return {
    run: async (command = ownCommand, env = {}) => {
      const variables = Object.entries(env).map((each) => `--env=${each.join('=')}`)
      const args = [...variables, name, '--', ...command].map(quote).join(' ')
      return shell(`exec buildah run --network host --runtime-flag ${state} ${args} </dev/null`)
    },
    terminate: async () => {
      await shell(`runc --${state} list --quiet | xargs -I ID runc --${state} kill ID TERM`)
    },
  }
}

/** Creates a temporary store with the base image. Returns a shell in which `buildah` uses that store. */
async function prepare(): Promise<Shell> {
  assert.equal(process.getuid?.(), 0, 'Building and running an image needs root.')
  installServers(['buildah'])
  const store = emptyProject()
  const files = {
    'policy.json': '{"default":[{"type":"insecureAcceptAnything"}]}',
    'containers.conf': `[engine]
      runtime = "runc"
      cgroup_manager = "cgroupfs"
      helper_binaries_dir = ["${store.folder}"]`,
    'storage.conf': `[storage]
      driver = "overlay"
      graphroot = "${store.folder}/images"
      runroot = "${store.folder}/run"
      options.overlay.skip_mount_home = "true"`,
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(store.folder, name), text)
  const shell: Shell = async (script) =>
    store.run(`
      export PATH=$PATH:${quote(dirname(requireServer('buildah')))}
      export CONTAINERS_CONF=$PWD/containers.conf CONTAINERS_STORAGE_CONF=$PWD/storage.conf
      ${script}`)
  // Buildah looks for netavark, but does not run it on the machine's network.
  await shell(`ln -s /bin/false netavark ${CREATE_BASE_IMAGE}`)
  return shell
}

function quote(word: string): string {
  return `'${word.replaceAll("'", String.raw`'\''`)}'`
}
