import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { AddWinsMap } from './add-wins-map.ts'
import { GrowOnlySet } from './grow-only-set.ts'
import type { MergeableState } from './state.ts'

/** Set `DURE_CRDT_HISTORIES` for a longer run. */
const numRuns = Number(process.env.DURE_CRDT_HISTORIES ?? 100)
const actors = ['a', 'b', 'c'] as const
type Actor = 0 | 1 | 2

type Operation = 'add' | 'remove' | 'write' | 'choose' | 'like' | 'clear'
type Step =
  | { readonly kind: 'change'; readonly actor: Actor; readonly operation: Operation; readonly item: number }
  | { readonly kind: 'merge'; readonly actor: Actor; readonly from: Actor }

const anyActor = fc.constantFrom<Actor>(0, 1, 2)
const anySteps = fc.array(
  fc.oneof(
    fc.record({
      kind: fc.constant('change' as const),
      actor: anyActor,
      operation: fc.constantFrom<Operation>('add', 'remove', 'write', 'choose', 'like', 'clear'),
      item: fc.nat(2),
    }),
    fc.record({ kind: fc.constant('merge' as const), actor: anyActor, from: anyActor }),
  ),
  { size: 'max', maxLength: 40 },
)

/**
 * Applies one operation to a map that holds every CRDT type, including nested maps, so that the merge laws are tested
 * on all types together.
 */
function change(map: AddWinsMap, operation: Operation, item: number, time: number): MergeableState {
  switch (operation) {
    case 'add':
      return map.set('tags').add(item)
    case 'remove':
      return map.set('tags').delete(item)
    case 'write':
      return map.multiValueRegister('title').set(time)
    case 'choose':
      // Skewed clocks: later changes often have smaller timestamps.
      return map.map('settings').register('theme').set(time, item)
    case 'like':
      return map.counter('likes').add(item - 1)
    case 'clear':
      return map.delete('tags')
  }
}

/** The values that an application reads from the map. */
const valuesOf = (map: AddWinsMap) => ({
  tags: map.set<number>('tags').values().sort(),
  title: map.multiValueRegister<number>('title').values,
  theme: map.map('settings').register<number>('theme').value,
  likes: map.counter('likes').value,
})

interface Event {
  readonly operation: Operation
  readonly item: number
  readonly actor: Actor
  readonly time: number
  /** The events that the acting replica had already seen when this event happened. */
  readonly known: ReadonlySet<Event>
}

function play(steps: readonly Step[]) {
  const replicas = actors.map((actor) => new AddWinsMap(actor))
  const known = actors.map(() => new Set<Event>())
  const deltas: MergeableState[] = []
  for (const [time, step] of steps.entries()) {
    const replica = replicas[step.actor]!
    if (step.kind === 'merge') {
      replica.merge(replicas[step.from]!)
      for (const event of known[step.from]!) known[step.actor]!.add(event)
    } else {
      const { operation, item, actor } = step
      deltas.push(change(replica, operation, item, time))
      known[actor]!.add({ operation, item, actor, time, known: new Set(known[actor]) })
    }
  }
  return { replicas, known, deltas }
}

/** The expected values, computed from the events and their causal order without any merging. */
function expected(events: ReadonlySet<Event>): ReturnType<typeof valuesOf> {
  const all = [...events]
  const of = (operation: Operation) => all.filter((event) => event.operation === operation)
  const unreplaced = (writes: readonly Event[]) =>
    writes.filter((write) => !writes.some((other) => other.known.has(write)))
  const isGone = (add: Event) =>
    of('clear').some(({ known }) => known.has(add)) ||
    of('remove').some(({ item, known }) => item === add.item && known.has(add))
  const themes = unreplaced(of('choose')).sort(
    (left, right) => left.item - right.item || left.actor - right.actor,
  )
  return {
    tags: [...new Set(of('add').flatMap((add) => (isGone(add) ? [] : [add.item])))].sort(),
    title: unreplaced(of('write'))
      .sort((left, right) => left.actor - right.actor)
      .map(({ time }) => time),
    theme: themes.at(-1)?.time,
    likes: of('like').reduce((sum, { item }) => sum + item - 1, 0),
  }
}

const check = (law: (steps: readonly Step[]) => void) => fc.assert(fc.property(anySteps, law), { numRuns })
const copyOf = (map: AddWinsMap): AddWinsMap => new AddWinsMap('copy', map.toJSON())
const merged = (...maps: readonly AddWinsMap[]): MergeableState => {
  const copy = new AddWinsMap('copy')
  for (const map of maps) copy.merge(map)
  return copy.toJSON()
}

describe('replicas', () => {
  test('show what the definition of each type says', async () => {
    await check((steps) => {
      const { replicas, known } = play(steps)
      for (const [i, replica] of replicas.entries()) expect(valuesOf(replica)).toEqual(expected(known[i]!))
    })
  })

  test('merge in any order and grouping, and again without effect', async () => {
    await check((steps) => {
      const [a, b, c] = play(steps).replicas as [AddWinsMap, AddWinsMap, AddWinsMap]
      const all = merged(a, b, c)
      expect(merged(c, b, a)).toEqual(all)
      const bc = copyOf(b)
      bc.merge(c)
      expect(merged(a, bc)).toEqual(all)
      expect(merged(a, b, b, c, a)).toEqual(all)
    })
  })

  test('that get each single change, in any order and twice, are equal to those that merge whole states', async () => {
    await fc.assert(
      fc.property(anySteps, fc.iterator(fc.nat()), (steps, dice) => {
        const { replicas, deltas } = play(steps)
        const shuffled = [...deltas, ...deltas]
          .map((delta) => ({ delta, place: dice.next().value as number }))
          .sort((left, right) => left.place - right.place)
        const copy = new AddWinsMap('copy')
        for (const { delta } of shuffled) copy.merge(JSON.parse(JSON.stringify(delta)))
        expect(copy.toJSON()).toEqual(merged(...replicas))
      }),
      { numRuns },
    )
  })

  test('that miss changes get them with a whole state, and bring nothing back', async () => {
    await check((steps) => {
      const { replicas, deltas } = play(steps)
      const copy = new AddWinsMap('copy')
      for (const [i, delta] of deltas.entries()) if (i % 3 !== 0) copy.merge(delta)
      for (const replica of replicas) copy.merge(replica)
      expect(copy.toJSON()).toEqual(merged(...replicas))
    })
  })
})

test('grow-only sets merge in any order, and again without effect', async () => {
  const items = fc.array(fc.oneof(fc.string(), fc.integer(), fc.boolean()))
  await fc.assert(
    fc.property(items, items, (left, right) => {
      const [one, other] = [new GrowOnlySet(left), new GrowOnlySet(right)]
      one.merge(other)
      other.merge(left)
      other.merge(one)
      expect(one.toJSON()).toEqual(other.toJSON())
      expect(new Set(one.values())).toEqual(new Set([...left, ...right]))
    }),
    { numRuns },
  )
})
