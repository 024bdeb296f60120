import { expect, test } from 'vitest'
import { fencedPeer } from '../../../src/blocks/link/fenced-peer.ts'
import { type Link, linkKey } from '../../../src/blocks/link/link-rows.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'

test('a running sender is refused as soon as its own cluster has paused the link', async () => {
  // The records of the two sides have different keys, so one store can hold both.
  await using dure = await testDure()
  const { store } = dure
  const put = (link: Link) => store.put(linkKey(link), utf8(JSON.stringify(link)))
  const link: Link = { keyspace: 'cat', own: 'eu', other: 'us', addresses: ['us:7001'], conflicts: 'newest' }
  await put({ ...link, own: 'us', other: 'eu' })
  const peer = fencedPeer(store as Required<typeof store>, link, store)
  await put({ ...link, paused: { by: 'operator', addresses: link.addresses } })
  await expect(peer.getMany!([utf8('lamp')])).rejects.toThrow('eu has paused the link')
  await put(link)
  expect(await peer.getMany!([utf8('lamp')])).toMatchObject([{ exists: false }])
})
