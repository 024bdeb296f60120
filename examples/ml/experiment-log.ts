import type { Dure, Keyspace } from 'dure'
import { NotFound } from './errors.ts'

interface Note {
  readonly text: string
  /** The id of the note that led to this one. */
  readonly after?: string
}

/** A leaderless, causally consistent log: a reader that sees a result also sees the run that produced it. */
export class ExperimentLog {
  readonly #notes: Keyspace<Note>

  private constructor(dure: Dure) {
    this.#notes = dure.keyspace('experiments', { consistency: 'causal' })
  }

  static async open(dure: Dure): Promise<ExperimentLog> {
    await dure.createKeyspace('experiments', { copies: 3, write: 2, read: 2 })
    return new ExperimentLog(dure)
  }

  async note(id: string, note: Note): Promise<void> {
    // Reading the earlier note makes it a causal dependency of this one.
    if (note.after !== undefined) await this.#get(note.after)
    await this.#notes.put(id, note)
  }

  /** Whether a note is visible. An `eventual` read asks only one replica, so it can miss the cause of another note. */
  async has(id: string, consistency: 'causal' | 'eventual'): Promise<boolean> {
    return (await this.#notes.get(id, { consistency })).exists
  }

  /** Returns the text of a note's ancestors, oldest first, followed by its own. */
  async lineage(id: string): Promise<string[]> {
    const texts = new Map<string, string>()
    for (let next: string | undefined = id; next !== undefined && !texts.has(next);) {
      const { text, after }: Note = await this.#get(next)
      texts.set(next, text)
      next = after
    }
    return [...texts.values()].reverse()
  }

  async #get(id: string): Promise<Note> {
    const note = await this.#notes.get(id)
    if (!note.exists) throw new NotFound(`there is no note ${id}`)
    return note.value
  }
}
