// Hides the constructors that only Dure calls. Their parameters would otherwise publish most of the internal types.
import { parseSync } from 'rolldown/utils'

/** The classes that the user docs construct. Errors keep their constructors too, so that a test can throw one. */
const CONSTRUCTED_BY_USERS = new Set([
  'AddWinsMap',
  'AddWinsSet',
  'Counter',
  'Dure',
  'GrowOnlySet',
  'HybridClock',
  'LamportClock',
  'LastWriterRegister',
  'MultiValueRegister',
  'Raft',
  'Simulation',
  'VectorClock',
])

/** Returns a declaration file in which every other constructor is private, and has no parameters. */
export function withPrivateConstructors(path, text) {
  let result = text
  // Edit from the end, so that the positions of earlier members stay valid.
  for (const statement of parseSync(path, text).program.body.toReversed()) {
    const { type, id, abstract, body } = statement.declaration ?? statement
    if (type !== 'ClassDeclaration' || CONSTRUCTED_BY_USERS.has(id.name) || id.name.endsWith('Error'))
      continue
    const members = body.body
    const first = members.findIndex(({ kind }) => kind === 'constructor')
    if (first === -1) continue
    // The range covers all overloads, and the comment before them.
    const start = members[first - 1]?.end ?? body.start + 1
    const { end } = members.findLast(({ kind }) => kind === 'constructor')
    result = `${result.slice(0, start)}\n    ${abstract ? 'protected' : 'private'} constructor();${result.slice(end)}`
  }
  return result
}
