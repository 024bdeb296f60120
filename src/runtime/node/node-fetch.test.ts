import { getEventListeners } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { nodeFetch } from './node-fetch.ts'

test.for([1e5, Infinity])(
  'a timeout of %d ms has a listener, without which Node 20 collects it',
  async (timeoutMs) => {
    const timeout = vi.spyOn(AbortSignal, 'timeout')
    onTestFinished(() => timeout.mockRestore())
    await nodeFetch('data:,', { signal: new AbortController().signal }, timeoutMs)
    expect(getEventListeners(timeout.mock.results[0]!.value, 'abort')).toHaveLength(1)
  },
)
