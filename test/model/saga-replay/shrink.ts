import type { Block, Program, Statement } from './program.ts'

/** Yields programs that are one change smaller, those with the largest changes first. */
export function* smallerPrograms(program: Program): Generator<Program> {
  const { body, messages, restartsMs } = program
  if (messages.length > 1) yield { ...program, messages: [] }
  for (const each of smallerBlocks(body)) yield { ...program, body: each }
  for (const at of messages.keys()) yield { ...program, messages: messages.toSpliced(at, 1) }
  for (const at of restartsMs.keys()) yield { ...program, restartsMs: restartsMs.toSpliced(at, 1) }
}

function* smallerBlocks(block: Block): Generator<Block> {
  for (const [at, { blocks }] of block.entries()) {
    yield block.toSpliced(at, 1)
    for (const inner of blocks) if (inner.length > 0) yield block.toSpliced(at, 1, ...inner)
  }
  for (const [at, statement] of block.entries())
    for (const blocks of smallerParts(statement)) yield block.with(at, { ...statement, blocks })
}

function* smallerParts({ kind, blocks }: Statement): Generator<readonly Block[]> {
  for (const [at, block] of blocks.entries()) {
    if ((kind === 'all' || kind === 'race') && blocks.length > 2) yield blocks.toSpliced(at, 1)
    // A branch that calls nothing wins at once, which is a different program.
    for (const each of smallerBlocks(block))
      if (each.length > 0 || kind !== 'race') yield blocks.with(at, each)
  }
}
