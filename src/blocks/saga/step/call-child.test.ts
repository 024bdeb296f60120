import { expect, test } from 'vitest'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'

test('a parent gets the result of its child saga, however large it is and however full the inbox is', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const picture = dure.saga('picture', (_steps, sizeBytes: number) => 'x'.repeat(sizeBytes), { keepMs: 0 })
    const album = dure.saga('album', async (steps, sizeBytes: number) => {
      const found = await steps.call('picture', picture, sizeBytes)
      return found.length + (await steps.receive<string>('caption')).length
    })
    await using _album = await album.work()
    await using _picture = await picture.work()
    const large = await album.start(999_950, { id: 'large' })
    await large.send('caption', 'x'.repeat(900_000))
    const small = await album.start(5, { id: 'small' })
    await small.send('caption', 'abc')
    expect(await small.result({ waitMs: 60_000 })).toBe(8)
    expect(await large.result({ waitMs: 60_000 })).toBe(1_899_950)
  }))
