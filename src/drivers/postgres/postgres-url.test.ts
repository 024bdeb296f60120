import { expect, test } from 'vitest'
import { clientSettingsOf, isWellFormed, serverNameOf, splitHosts, withoutSecrets } from './postgres-url.ts'

const hostsOf = (url: string) =>
  splitHosts(url)
    .map((each) => clientSettingsOf(each))
    .map(({ host, port }) => `${host} ${port}`)

test('hosts are listed in the authority or in parameters', () => {
  expect(hostsOf('postgres://app:a,b@one:1,[::1]:2,three/shop')).toEqual(['one 1', '::1 2', 'three '])
  expect(hostsOf('postgresql:///shop?host=one,/tmp&port=1,2')).toEqual(['one 1', '/tmp 2'])
  expect(hostsOf('postgres://app@one,two/shop?port=7')).toEqual(['one 7', 'two 7'])
  expect(isWellFormed('postgres://app@one:1,two:2/shop')).toBe(true)
  expect(isWellFormed('postgres://app@one:1,two:port/shop')).toBe(false)
})

test('every host keeps the credentials and the other parameters', () => {
  const [, second] = splitHosts('postgres://app:p%40s@s@one,two/shop?options=-c%20a%3Db&uselibpqcompat=true')
  expect(clientSettingsOf(second!)).toMatchObject({
    user: 'app',
    password: 'p@s@s',
    host: 'two',
    database: 'shop',
    options: '-c a=b',
  })
})

test('names contain no password', () => {
  const url = 'postgres://app:sec@ret@one:1,two:2/shop?password=secret'
  expect(serverNameOf(url)).toBe('one:1,two:2/shop')
  expect(withoutSecrets(url)).toBe('postgres://app@one:1,two:2/shop')
})
