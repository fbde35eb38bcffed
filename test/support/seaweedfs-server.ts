/** A temporary SeaweedFS with one S3 bucket. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { AwsClient } from 'aws4fetch'
import { requireServer } from '../../tools/test/servers.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './free-ports.ts'

/** Starts the server, and returns the URL of its bucket and a client that may use it. */
export async function startSeaweedFs(
  stack: AsyncDisposableStack,
): Promise<{ url: string; client: AwsClient }> {
  const { path } = stack.use(await mkdtempDisposable(join(tmpdir(), 'holdfast-seaweedfs-')))
  const identity = {
    name: 'test',
    credentials: [{ accessKey: 'test', secretKey: 'secret' }],
    actions: ['Admin', 'Read', 'Write'],
  }
  await writeFile(join(path, 's3.json'), JSON.stringify({ identities: [identity] }))
  const port = await freePorts(8)
  const ports = ['s3', 'master', 'volume', 'filer'].flatMap((name, index) => [
    `-${name}.port=${port + index}`,
    `-${name}.port.grpc=${port + index + 4}`,
  ])
  const options = [
    '-ip=127.0.0.1',
    '-dir=.',
    '-s3',
    '-s3.config=s3.json',
    '-master.volumeSizeLimitMB=8',
    '-master.telemetry=false',
    '-volume.max=30',
    '-s3.port.iceberg=0',
  ]
  const server = spawn(requireServer('seaweedfs'), ['server', ...options, ...ports], {
    cwd: path,
    stdio: 'ignore',
  })
  const exited = once(server, 'exit')
  stack.defer(async () => {
    server.kill('SIGKILL')
    await exited
  })
  const client = new AwsClient({
    accessKeyId: 'test',
    secretAccessKey: 'secret',
    service: 's3',
    region: 'us-east-1',
    retries: 0,
  })
  const url = `http://127.0.0.1:${port}/files`
  const put = (target: string, body: string) =>
    client.fetch(target, { method: 'PUT', body }).then(
      ({ ok }) => ok,
      () => false,
    )
  await eventually(() => put(url, ''), 'the bucket exists')
  await eventually(() => put(`${url}/probe`, 'x'), 'the bucket accepts objects')
  return { url, client }
}
