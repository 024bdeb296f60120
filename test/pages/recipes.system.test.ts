import { expect, test } from 'vitest'
import { codeBlocks, readPage, runProgram } from './page.ts'

const [streaming, thread, worker] = codeBlocks(await readPage('docs/guides/recipes.md')).map(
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
