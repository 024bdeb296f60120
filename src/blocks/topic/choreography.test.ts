import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

interface Told {
  readonly trip: string
  readonly what: string
}

test('events with one key are correlated across topics, with their state in each consumer group', () =>
  inVirtualTime(async ({ start, retry }) => {
    await using dure = start().dure
    const topic = (name: string) => dure.topic<Told>(name, { key: ({ trip }) => trip })
    const [trips, rooms, payments] = [topic('trips'), topic('rooms'), topic('payments')]
    const story = dure.choreography([trips, rooms, payments])
    expect(await story.get('alice')).toBeUndefined()

    await trips.publish({ trip: 'alice', what: 'asked' })
    await using _hotel = await trips.subscribe('hotel', ({ data }) =>
      rooms.publish({ ...data, what: 'booked' }),
    )
    await using _bank = await rooms.subscribe(
      'bank',
      ({ data }) => {
        if (data.trip === 'bob') throw new Error('no money')
        return payments.publish({ ...data, what: 'paid' })
      },
      { attempts: 1 },
    )
    await trips.publish({ trip: 'bob', what: 'asked' })

    await retry(async () => expect((await story.get('alice'))?.state).toBe('done'))
    const alice = await story.get('alice')
    expect(alice!.events.map(({ topic, data }) => [topic, (data as Told).what])).toEqual([
      ['trips', 'asked'],
      ['rooms', 'booked'],
      ['payments', 'paid'],
    ])
    expect(alice!.events.map(({ groups }) => groups)).toEqual([
      [{ group: 'hotel', state: 'done' }],
      [{ group: 'bank', state: 'done' }],
      [],
    ])
    await retry(async () => expect((await story.get('bob'))?.state).toBe('stuck'))
    const bob = await story.get('bob')
    expect(bob!.events.at(-1)!.groups).toEqual([{ group: 'bank', state: 'dead-letter', error: 'no money' }])
    expect((await story.list()).map(({ id, state }) => [id, state])).toEqual(
      expect.arrayContaining([
        ['alice', 'done'],
        ['bob', 'stuck'],
      ]),
    )

    // Replay the dead letter. That only queues the event, so Bob's saga must not count as done.
    for await (const letter of rooms.deadLetters('bank')) await letter.replay()
    expect(['running', 'stuck']).toContain((await story.get('bob'))!.state)
  }))

test('a choreography without topics is rejected', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    expect(() => dure.choreography([])).toThrow('the topics are')
  }))
