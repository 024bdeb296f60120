import { expect, test } from 'vitest'
import { codeBlocks, readPage, runProgram } from '../support/pages/page.ts'

const [streaming, thread, worker, deletion] = codeBlocks(await readPage('docs/guides/recipes.md')).map(
  ({ code }) => code,
)
const opening = `import { open } from 'dure'\nawait using dure = await open({ directory: './data' })`

test('a reader gets the text while the step runs, the text of its retry, and the end, also if it connects late', async () => {
  const program = `${opening}
    const isRead = { Hi: Promise.withResolvers(), Hello: Promise.withResolvers() }
    let attempts = 0
    async function* generate(prompt) {
      const word = ++attempts === 1 ? 'Hi' : 'Hello'
      yield word
      await isRead[word].promise
      if (attempts === 1) throw new Error('overloaded')
      yield prompt
    }
    ${streaming}
    await answer.work()
    await answer.start({ id: 'a', prompt: ' you' }, { id: 'a' })
    for await (const event of (await app.request('/answers/a')).body.pipeThrough(new TextDecoderStream())) {
      console.log(event)
      isRead[event.split('"')[1]]?.resolve()
    }
    console.log('late', await (await app.request('/answers/a')).text())`
  const [live, late] = (await runProgram('stream.mjs', program)).split('late')
  const end = 'event: end\ndata: {"status":"fulfilled","text":"Hello you"}'
  expect(live).toMatch(/data: "Hi"\n.*data: "Hello"\n/s)
  expect(live).toContain(end)
  expect(late).toContain(end)
})

test('a thread returns its result, fails its attempt with its error, and stops when its job is cancelled', async () => {
  const render = `function render(n) {
    if (n < 0) throw new Error('negative')
    if (n === 0) new BroadcastChannel('spinning').postMessage(true)
    while (n === 0);
    return n * n
  }`
  const program = `${opening}
    import { writeFileSync } from 'node:fs'
    writeFileSync('render-thread.mjs', ${JSON.stringify(thread + render)})
    ${worker}
    const channel = new BroadcastChannel('spinning')
    const [endless] = await Promise.all([renders.add(0), once(channel, 'message')])
    channel.close()
    console.log(await renders.get(endless.id).cancel(), await (await renders.add(7)).result())
    for await (const { error } of renders.get((await renders.add(-1)).id).watch())
      if (error) { console.log(error); break }`
  // The program cannot exit while a thread is spinning.
  expect(await runProgram('threads.mjs', program)).toMatch(/^true 49\n.*negative/)
})

test('deleting a customer refunds none of the 12 months, and leaves other customers alone', async () => {
  const program = `${opening}
    const { setTimeout } = await import('node:timers/promises')
    let refunds = 0
    const undo = () => void refunds++
    const plan = dure.saga('plan', async (steps) => {
      for (let month = 1; month <= 12; month++) await steps.step('charge ' + month, () => {}, { undo })
      await steps.sleep('month', 20_000)
    })
    const account = dure.saga('account', async (steps) => {
      await steps.step('setup fee', () => {}, { undo })
      await steps.call('plan', plan, undefined)
    })
    await Promise.all([plan.work(), account.work()])
    for (const id of ['acme', 'globex']) {
      await account.start(undefined, { id, key: id })
      while ((await plan.get(id + '/plan').state())?.state !== 'waiting') await setTimeout(10)
    }
    ${deletion}
    for (const saga of [account, plan]) for await (const { id, state } of saga.list()) console.log(id, state)
    console.log('refunds', refunds)`
  expect(await runProgram('delete.mjs', program)).toMatch(
    /^globex waiting\nglobex\/plan waiting\nrefunds 0\s*$/,
  )
})
