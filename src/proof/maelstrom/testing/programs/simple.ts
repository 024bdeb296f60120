import type { Program } from '../program-node.ts'

/** Bug: occasionally echoes another client's message. */
export const echo: Program = (node, isWrong) => {
  let last: unknown = 'nothing'
  node.on('echo', ({ body }) => {
    const said = isWrong && node.world.random.next() < 0.1 ? last : body.echo
    last = `${body.echo}!`
    return { type: 'echo_ok', echo: said }
  })
}

/** Bug: two nodes generate the same numbers. */
export const uniqueIds: Program = (node, isWrong) => {
  let count = 0
  node.on('generate', () => {
    const id = count++
    return { type: 'generate_ok', id: isWrong ? id : `${node.id}-${id}` }
  })
}
