import { expect, test, vi } from 'vitest'
import { StatementQueue } from './statement-queue.ts'

test('statements that wait behind a failed connection attempt fail, and later ones run', async () => {
  const queue = new StatementQueue()
  const [error, insert] = [new Error('no primary'), vi.fn(async () => 'inserted')]
  const begun = queue.run(async () => queue.failWaiting(await Promise.resolve(error)))
  await expect(queue.run(insert)).rejects.toBe(error)
  await begun
  expect(insert).not.toHaveBeenCalled()
  expect(await queue.run(insert)).toBe('inserted')
})
