// The work behind the routes that `shutdown-check.ts` calls.
const { setTimeout: sleep } = require('node:timers/promises')

exports.slowWork = async (dure) => {
  const renders = dure.queue('renders')
  const unserved = dure.queue('unserved')
  async function render({ data: ms }) {
    console.log(`started a job of ${ms} ms`)
    await sleep(ms)
    console.log(`finished a job of ${ms} ms`)
    return 'rendered'
  }
  await renders.work(render, { concurrency: 2 })
  return {
    async result(kind) {
      const job = await (kind === 'never' ? unserved.add(0) : renders.add(Number(kind)))
      console.log(`awaiting ${kind}`)
      return job.result()
    },
    /** Writes an event stream that never ends by itself. */
    async stream(response) {
      response.writeHead(200, { 'content-type': 'text/event-stream' })
      const closed = new AbortController()
      response.on('close', () => closed.abort())
      const { id } = await unserved.add(0)
      try {
        for await (const { state } of unserved.get(id).watch({ signal: closed.signal }))
          response.write(`data: ${state}\n\n`)
      } catch (error) {
        if (!closed.signal.aborted) throw error
      }
    },
  }
}
