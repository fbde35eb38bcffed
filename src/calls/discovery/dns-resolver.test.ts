import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dnsLookup, type DnsClient, srvLookup } from './dns-resolver.ts'

const { signal } = new AbortController()
const failWith = (code: string) => async (): Promise<never> => {
  throw Object.assign(new Error(code), { code })
}
const noData = failWith('ENODATA')
const emptyDns: DnsClient = { resolve4: noData, resolve6: noData, resolveSrv: noData }
const target = { kind: 'dns', host: 'payments.internal', port: 8080 } as const

test('each address of a host is an endpoint, valid for the shortest TTL', async () => {
  const lookup = dnsLookup(target, {
    ...emptyDns,
    resolve4: async () => [
      { address: '10.0.0.1', ttl: 30 },
      { address: '10.0.0.2', ttl: 5 },
    ],
    resolve6: async () => [{ address: 'fd00::1', ttl: 60 }],
  })

  assert.deepEqual(await lookup(signal), {
    origins: ['http://10.0.0.1:8080', 'http://10.0.0.2:8080', 'http://[fd00::1]:8080'],
    ttlMs: 5_000,
  })
})

test('a host without IPv6 addresses still resolves', async () => {
  const lookup = dnsLookup(target, {
    ...emptyDns,
    resolve4: async () => [{ address: '10.0.0.1', ttl: 30 }],
  })

  assert.deepEqual((await lookup(signal)).origins, ['http://10.0.0.1:8080'])
})

test('a failed IPv4 query fails the lookup, but a failed IPv6 query does not', async () => {
  const ipv4 = { resolve4: async () => [{ address: '10.0.0.1', ttl: 30 }] }
  const ipv6 = { resolve6: async () => [{ address: 'fd00::1', ttl: 60 }] }
  const ipv4Fails = dnsLookup(target, { ...emptyDns, ...ipv6, resolve4: failWith('ETIMEOUT') })
  const ipv6Fails = dnsLookup(target, { ...emptyDns, ...ipv4, resolve6: failWith('ESERVFAIL') })

  await assert.rejects(ipv4Fails(signal), /ETIMEOUT/)
  assert.deepEqual((await ipv6Fails(signal)).origins, ['http://10.0.0.1:8080'])
})

test('an unknown host fails the lookup', async () => {
  await assert.rejects(dnsLookup(target, emptyDns)(signal), /ENODATA/)
})

test('only the SRV records with the lowest priority value are used', async () => {
  const lookup = srvLookup(
    { kind: 'srv', name: '_payments._tcp.internal' },
    {
      ...emptyDns,
      resolveSrv: async () => [
        { name: 'a.internal', port: 8080, priority: 10 },
        { name: 'backup.internal', port: 8080, priority: 20 },
        { name: 'b.internal', port: 8081, priority: 10 },
      ],
    },
  )

  assert.deepEqual(await lookup(signal), {
    origins: ['http://a.internal:8080', 'http://b.internal:8081'],
  })
})
