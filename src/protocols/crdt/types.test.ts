import { expect, test, vi } from 'vitest'
import { AddWinsMap } from './add-wins-map.ts'
import { AddWinsSet } from './add-wins-set.ts'
import { Counter } from './counter.ts'
import { GrowOnlySet } from './grow-only-set.ts'
import { LastWriterRegister } from './last-writer-register.ts'
import { MultiValueRegister } from './multi-value-register.ts'

/** A JSON round trip, as if the state came from another process. */
const sent = <State>(state: State): State => JSON.parse(JSON.stringify(state))

test('a counter loses no change, and counts a later one right while an earlier one is missing', () => {
  const [phone, laptop] = [new Counter('phone'), new Counter('laptop')]
  const [first, missing, third] = [phone.add(5), phone.add(-1), phone.add(2)]
  laptop.add(10)
  laptop.merge(sent(first))
  laptop.merge(sent(third))
  expect(laptop.value).toBe(16)
  laptop.merge(sent(missing))
  expect(laptop.value).toBe(16)
  expect(laptop.toJSON().changes).toHaveLength(2)
})

test('an element that is added while it is deleted elsewhere stays', () => {
  const phone = new AddWinsSet<string>('phone')
  phone.add('apples')
  phone.add('pears')
  const laptop = new AddWinsSet<string>('laptop', phone.toJSON())
  laptop.delete('apples')
  laptop.delete('pears')
  phone.add('apples')
  phone.merge(laptop)
  laptop.merge(phone)
  expect([phone.values(), laptop.values(), laptop.size, laptop.has('pears')]).toEqual([
    ['apples'],
    ['apples'],
    1,
    false,
  ])
})

test('a number and a string are two elements', () => {
  const set = new AddWinsSet('phone')
  set.add(7)
  expect([set.has(7), set.has('7')]).toEqual([true, false])
})

test('the last writer is the one who knew of the other, and else the one with the later time', () => {
  const [phone, laptop] = [new LastWriterRegister<string>('phone'), new LastWriterRegister<string>('laptop')]
  phone.set('dark', 900)
  laptop.merge(phone)
  laptop.set('light', 5)
  phone.merge(laptop)
  expect(phone.value).toBe('light')
  phone.set('blue', 20)
  laptop.set('red', 10)
  laptop.merge(phone)
  expect([laptop.value, laptop.time]).toEqual(['blue', 20])
})

test('a register keeps a copy of what it is given', () => {
  const register = new MultiValueRegister<{ city: string }>('phone')
  const address = { city: 'Busan' }
  register.set(address)
  address.city = 'Seoul'
  expect(register.values).toEqual([{ city: 'Busan' }])
})

test('a key that is deleted while something changes below it keeps that change alone', () => {
  const phone = new AddWinsMap('phone')
  phone.map('lists').set('home').add('milk')
  const laptop = new AddWinsMap('laptop', phone.toJSON())
  const deleted = laptop.delete('lists')
  expect([laptop.keys(), laptop.has('lists')]).toEqual([[], false])
  phone.map('lists').set('home').add('tea')
  phone.merge(sent(deleted))
  expect(phone.map('lists').set('home').values()).toEqual(['tea'])
})

test('a stored state opens in every version', () => {
  const stored =
    '{"type":"add-wins-map","seen":{"phone":[5]},"changes":[["phone",1,["counter","likes"],3],' +
    '["phone",2,["add-wins-set","tags","ko"],true],["phone",4,["last-writer-register","theme"],["dark",5]],' +
    '["phone",5,["add-wins-map","home","multi-value-register","city"],{"name":"Busan"}]]}'
  const map = new AddWinsMap('phone', JSON.parse(stored))
  expect(JSON.stringify(map)).toBe(stored)
  expect([map.counter('likes').value, map.set('tags').values(), map.register('theme').value]).toEqual([
    3,
    ['ko'],
    'dark',
  ])
  expect(map.map('home').multiValueRegister('city').values).toEqual([{ name: 'Busan' }])
})

test('a replica that lost its last changes gets an error that asks for a new name', () => {
  const phone = new Counter('phone')
  phone.add(1)
  const backup = phone.toJSON()
  const laptop = new Counter('laptop')
  laptop.merge(phone.add(1))
  const restored = new Counter('phone', backup)
  expect(() => restored.merge(laptop)).toThrow('there are changes by "phone" that were not made here')
  expect(restored.value).toBe(1)
})

test('mutating a value, a delta or a state does not change any replica', () => {
  const reverseAll = (value: unknown): void => {
    if (Array.isArray(value)) value.reverse().forEach(reverseAll)
  }
  const [phone, laptop] = [new AddWinsMap('phone'), new AddWinsMap('laptop')]
  const deltas = [phone.register('a').set([1, 2], 1), phone.multiValueRegister('b').set([3, 4])]
  for (const delta of deltas) laptop.merge(delta)
  const state = phone.toJSON()
  const replicas = [phone, laptop, new AddWinsMap('tablet', state)]
  const before = sent(state)
  const reads = [laptop.register('a').value, laptop.multiValueRegister('b').values]
  for (const exposed of [...reads, state.changes, ...deltas.map(({ changes }) => changes)]) {
    reverseAll(exposed)
    for (const replica of replicas) expect(replica.toJSON()).toEqual(before)
  }
})

test.for<[string, (map: AddWinsMap, value: number) => unknown]>([
  ['set', (map, value) => map.set('a').add(value)],
  ['counter', (map, value) => map.counter('a').add(value)],
  ['register', (map, value) => map.register('a').set({ list: [value] }, 1)],
])('two changes of a %s under one sequence number are rejected, and nothing is merged', ([, change]) => {
  const [crashed, restarted] = [new AddWinsMap('phone'), new AddWinsMap('phone')]
  change(crashed, 1)
  const server = new AddWinsMap('server', crashed.toJSON())
  change(restarted, 2)
  restarted.counter('later').add(1)
  const message = 'two different changes by "phone" have the sequence number 1'
  expect(() => server.merge(restarted)).toThrow(message)
  expect(() => restarted.merge(server)).toThrow(message)
  expect(server.toJSON()).toEqual(crashed.toJSON())
})

test('a change whose fields were reordered in storage is the same change', () => {
  const phone = new MultiValueRegister('phone')
  phone.merge({ ...phone.set({ b: 1, a: 2 }), changes: [['phone', 1, [], { a: 2, b: 1 }]] })
  expect(phone.values).toEqual([{ a: 2, b: 1 }])
})

test('a map finds a key of any type without listing its keys', () => {
  const map = new AddWinsMap('phone')
  map.counter('a').add(1)
  map.map('b').set('c').add(1)
  const keys = vi.spyOn(map, 'keys')
  expect(['a', 'b', 'c', 'counter'].filter((key) => map.has(key))).toEqual(['a', 'b'])
  expect(keys).not.toHaveBeenCalled()
})

test.for([
  [() => new Counter(''), 'the actor name must be a non-empty string; got ""'],
  [() => new Counter('a').add(0.5), 'cannot add 0.5 to a counter'],
  [() => new AddWinsSet('a').add({} as never), 'cannot add an object to a set'],
  [() => new GrowOnlySet('ab' as never), 'must be an array; got "ab"'],
  [() => new LastWriterRegister('a').set('x', undefined as never), 'tick() of a HybridClock; got undefined'],
  [() => new MultiValueRegister('a').set(new Map()), 'a value that JSON would change'],
  [() => new AddWinsMap('a').counter(7 as never), 'a key must be a string; got 7'],
  [() => new Counter('a').merge('{}' as never), 'toJSON() or by a change; got "{}"'],
  [
    () => new Counter('a').merge(new AddWinsSet('b').toJSON()),
    'of type "add-wins-set" into one of type "counter"',
  ],
  [
    () => new Counter('a', { type: 'counter', seen: {}, changes: [['b', 1, [], '5']] }),
    'a state of type "counter" is damaged',
  ],
] as const)('%s is refused: %s', ([call, message]) => {
  expect(call).toThrow(message)
})
