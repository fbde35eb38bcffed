/**
 * All patches that put the networking of Node.js on the simulated network.
 */
import nodeHttp from 'node:http'
import nodeHttp2 from 'node:http2'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from '../patch/patch.ts'
import { captureDeepStack } from '../patch/real-io-detector.ts'
import { agentPatches } from './agents.ts'
import { connectPatches } from './connect.ts'
import { dnsPatches } from './dns.ts'
import { fetchPatches } from './fetch.ts'
import { formDataPatches } from './form-data.ts'
import { listenPatches } from './listen.ts'
import { patchInProcess } from './node-api.ts'
import { UNSUPPORTED } from './unsupported.ts'

const PROXY_VARIABLES = ['http_proxy', 'HTTP_PROXY', 'https_proxy', 'HTTPS_PROXY']

/** Returns the patches for sockets, servers, agents, DNS and `fetch`. */
export function socketPatches(): readonly Patch[] {
  const webSocket = new Proxy(globalThis.WebSocket, {
    construct: (real, args, newTarget): object =>
      currentExecutionContext() === undefined
        ? Reflect.construct(real, args, newTarget)
        : reject(UNSUPPORTED.webSocket),
  })
  return [
    ...connectPatches(),
    ...listenPatches(),
    ...agentPatches(),
    ...dnsPatches(),
    ...fetchPatches(),
    ...formDataPatches(),
    { target: globalThis, key: 'WebSocket', value: webSocket },
    { target: nodeHttp, key: 'WebSocket', value: webSocket },
    // The real function would replace the agents and the dispatcher of the host.
    patchInProcess(nodeHttp, 'setGlobalProxyFromEnv', (_, __, [env = process.env]) =>
      PROXY_VARIABLES.some((name) => Reflect.get(Object(env), name))
        ? reject(UNSUPPORTED.proxy)
        : () => {},
    ),
    patchInProcess(nodeHttp2, 'performServerHandshake', () => reject(UNSUPPORTED.http2)),
    patchInProcess(nodeHttp2, 'connect', () => reject(UNSUPPORTED.http2)),
    patchInProcess(nodeHttp2, 'createServer', () => reject(UNSUPPORTED.http2)),
    patchInProcess(nodeHttp2, 'createSecureServer', (_, self, args, real) =>
      Reflect.get(Object(args[0]), 'allowHTTP1') === true
        ? Reflect.apply(real, self, args)
        : reject(UNSUPPORTED.http2),
    ),
  ]
}

function reject(what: string): never {
  currentExecutionContext()?.onUnsimulatedIo(what, captureDeepStack())
  throw new Error(`The simulated process ${what}.`)
}
