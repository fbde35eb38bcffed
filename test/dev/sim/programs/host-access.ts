/**
 * A program that uses the parts of Node.js that could reach the host or differ between runs.
 */
import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { resolve4 } from 'node:dns/promises'
import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { buffer } from 'node:stream/consumers'
import { promisify } from 'node:util'

const { ACTION = '', TARGET = '' } = process.env

const actions: Record<string, () => Promise<unknown>> = {
  attributes: async () => {
    await using file = await fs.promises.open(TARGET)
    await file.chmod(0o400)
    fs.lutimesSync(TARGET, 1, 1)
    return fs.statSync(TARGET).mode & 0o777
  },
  execFile: async () => promisify(execFile)('touch', [TARGET]),
  // The resolver would reject this name without sending anything.
  dns: async () => resolve4('a..b'),
  udp: async () => createSocket('udp4').close(),
  signals: async () => {
    const received = new Promise((resolve) => process.once('SIGTERM', resolve))
    process.kill(process.pid)
    const other = await received.then(() => process.kill(Number(TARGET), 0)).catch(String)
    return [await received, other]
  },
  upload: async () => {
    const body = new FormData()
    body.set('title', 'a\nb')
    body.set('file', new Blob(['text']), 'a"b.txt')
    const echoed = await fetch('http://app/echo', { method: 'POST', body })
    const form = await echoed.formData()
    const file = form.get('file') as File
    const path = `${fs.mkdtempSync(`${tmpdir()}/upload-`)}/file`
    fs.writeFileSync(path, await buffer(file.stream()))
    console.log(echoed.headers.get('content-type'), path, fs.statSync(path).mtime.getTime())
    return [form.get('title'), file.name, fs.readFileSync(path, 'utf8')]
  },
  temporary: async () => {
    await using folder = await fs.promises.mkdtempDisposable(`${TARGET}/a-`)
    using other = fs.mkdtempDisposableSync(`${TARGET}/b-`)
    const path = `${folder.path}/log`
    const log = new fs.Utf8Stream({ dest: path })
    log.write('line')
    log.end()
    await once(log, 'close')
    const { fd } = Reflect.get(fs, 'mkstempSync')(`${other.path}/file-`)
    const times = [fs.statSync(path), fs.fstatSync(fd, { bigint: true })].map((stats) =>
      String(Reflect.get(stats, 'mtimeInstant')).slice(0, 10),
    )
    console.log(path)
    return [await (await fs.openAsBlob(path)).text(), ...times, String(Temporal.Now.plainDateISO())]
  },
  events: async () => fetch('http://app/events'),
}

createServer((request, response) => {
  if (request.url === '/echo')
    request.pipe(response.setHeader('content-type', request.headers['content-type'] ?? ''))
  else if (request.url === '/events')
    response.setHeader('content-type', 'text/event-stream').write('data: 1\n\n')
  else
    void actions[ACTION]?.()
      .catch(String)
      .then((body) => response.end(JSON.stringify(body)))
}).listen(80)
