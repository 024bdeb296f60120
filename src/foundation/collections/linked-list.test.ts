import { expect, test } from 'vitest'
import { LinkedList } from './linked-list.ts'

test.for(['abc', 'acb', 'bac', 'bca', 'cab', 'cba'])(
  'keeps its order while %s are deleted twice',
  (order) => {
    const list = new LinkedList<string>()
    const links = new Map([...'abc'].map((item) => [item, list.add(item)]))
    for (const item of order) {
      expect(list.isEmpty).toBe(false)
      list.delete(links.get(item)!)
      list.delete(links.get(item)!)
      links.delete(item)
      expect([...list]).toEqual([...links.keys()])
    }
    expect(list.isEmpty).toBe(true)
    list.add('d')
    expect([...list]).toEqual(['d'])
  },
)

test('a loop continues after its item is deleted, and skips a later item that is deleted', () => {
  const list = new LinkedList<string>()
  const [first, second] = [...'abc'].map((item) => list.add(item))
  let seen = ''
  for (const item of list) {
    seen += item
    list.delete(first!)
    list.delete(second!)
  }
  expect(seen).toBe('ac')
})
