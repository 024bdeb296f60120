import type { Program } from '../program-node.ts'

/** Echoes each request. With `isWrong` it occasionally responds with the previous request's text instead. */
export const echo: Program = (node, isWrong) => {
  let last: unknown = 'nothing'
  node.on('echo', ({ body }) => {
    const said = isWrong && node.world.random.next() < 0.1 ? last : body.echo
    last = `${body.echo}!`
    return { type: 'echo_ok', echo: said }
  })
}

/**
 * Generates ids from the node name and a counter. With `isWrong` it omits the name, so different nodes generate the
 * same ids.
 */
export const uniqueIds: Program = (node, isWrong) => {
  let count = 0
  node.on('generate', () => {
    const id = count++
    return { type: 'generate_ok', id: isWrong ? id : `${node.id}-${id}` }
  })
}
