import { expect, test } from 'vitest'
import { href, parseAddress } from './address.ts'

test('any id and filter survive a round trip through the address', () => {
  const address = { path: ['sagas', 'trip', 'a/b?c#d %e 한'], query: { key: 'x=1&y?:' } }
  expect(parseAddress(href(address.path, { ...address.query, cursor: undefined }))).toEqual(address)
})

test('a bare selected time is on the cluster page, and a malformed escape is kept', () => {
  expect(parseAddress('#at=1&to=2')).toEqual({ path: ['cluster'], query: { at: '1', to: '2' } })
  expect(parseAddress('#/queues/100%').path).toEqual(['queues', '100%'])
  expect(parseAddress('')).toEqual({ path: [], query: {} })
})
