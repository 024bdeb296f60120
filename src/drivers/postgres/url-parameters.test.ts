import { afterEach, expect, test, vi } from 'vitest'
import { clientSettingsOf } from './postgres-url.ts'
import { checkPostgresUrl } from './url-parameters.ts'

const urlWith = (query: string): string => `postgres://app:secret@db/shop?${query}`
const check = (query: string) => () => checkPostgresUrl('url', urlWith(query))

afterEach(() => void vi.unstubAllEnvs())

test.for([
  'sslmode=require&channel_binding=require',
  'sslmode=require&options=endpoint%3Dep-1&connect_timeout=15',
  'sslmode=require&supa=base-pooler.x',
  'schema=public&pgbouncer=true',
  'ssl=true&sslmode=require',
  'sslmode=verify-full&sslrootcert=system&gssencmode=disable',
  'sslmode=&sslcrl=',
])('a URL with %s is accepted', (query) => {
  expect(check(query)).not.toThrow()
})

test.for([
  ['dbname=other', 'for dbname, remove it; Dure uses the database in the path'],
  ['sslMode=require', 'for sslMode, write sslmode'],
  ['sslmode=required', 'for sslmode, use disable or allow'],
  ['connect_timeout=5s', 'use a whole number'],
  ['gssencmode=require', 'use disable or prefer'],
  ['sslaccept=strict', 'write sslmode=verify-full'],
  ['schema=shop', 'for schema, remove it'],
  ['connection_limit=1&pool_timeout=0', 'as the option pool; for pool_timeout, remove it'],
  ['ssl=true&sslmode=prefer', 'contradict each other'],
  ['sslmode=disable&sslrootcert=ca.crt', 'sslrootcert has no effect'],
  ['sslmode=disable&channel_binding=require', 'channel_binding has no effect'],
  ['sslcert=ca.crt', 'sslrootcert for the server’s authority'],
] as const)('a URL with %s is refused', ([query, says]) => {
  expect(check(query)).toThrow(
    expect.objectContaining({ code: 'invalid', message: expect.stringContaining(says) }),
  )
})

test('the rest of a password that looks like a parameter is not shown', () => {
  expect(check('password=S3C&R3T')).toThrow(/for parameter 2, remove it$/)
})

test('a variable that would be ignored is refused, unless the URL overrides it', () => {
  vi.stubEnv('PGGSSENCMODE', 'require')
  expect(check('')).toThrow('Dure would ignore PGGSSENCMODE')
  expect(check('gssencmode=disable')).not.toThrow()
})

test('the keepalive parameters of libpq reach pg', () => {
  expect(clientSettingsOf(urlWith('keepalives=0'))).toMatchObject({ keepAlive: false })
  expect(clientSettingsOf(urlWith('keepalives_idle=30'))).toMatchObject({
    keepAlive: true,
    keepAliveInitialDelayMillis: 30_000,
  })
})
