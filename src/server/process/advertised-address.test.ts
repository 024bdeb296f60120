import { expect, test } from 'vitest'
import { advertisedHost, isUnspecified } from './advertised-address.ts'

const of = (address: string, internal = false) => ({
  address,
  internal,
  family: address.includes(':') ? ('IPv6' as const) : ('IPv4' as const),
})

test.for(['0.0.0.0', '0', '::', '[::]', '0:0:0:0:0:0:0:0'])('%s is not an address of one machine', (host) => {
  expect(isUnspecified(host)).toBe(true)
})

test.for(['127.0.0.1', '10.0.0.0', '::1', 'db-0', '0.example'])('%s is one', (host) => {
  expect(isUnspecified(host)).toBe(false)
  expect(advertisedHost(host, {})).toBe(host)
})

test('other nodes are given the first address that they can reach', () => {
  const interfaces = {
    lo: [of('127.0.0.1', true), of('::1', true)],
    eth0: [of('fe80::1'), of('fd00::7'), of('10.1.2.3')],
    eth1: [of('192.168.0.9')],
  }
  expect(advertisedHost('0.0.0.0', interfaces)).toBe('10.1.2.3')
  expect(advertisedHost('::', { eth0: [of('fe80::1'), of('fd00::7')] })).toBe('fd00::7')
  expect(advertisedHost('0.0.0.0', { lo: interfaces.lo })).toBe('127.0.0.1')
})
