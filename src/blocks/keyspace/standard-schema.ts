/** The subset of Standard Schema (version 1) that Dure uses. */
export interface StandardSchema<Output> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: unknown; readonly output: Output } | undefined
  }
}

/** A schema that declares the type of its input. */
export interface SchemaWithInput<Output, Input> extends StandardSchema<Output> {
  readonly '~standard': StandardSchema<Output>['~standard'] & {
    readonly types?: { readonly input: Input } | undefined
  }
}

/**
 * The type of a block's `schema` option. The second member only serves to infer `Input`. The first accepts any input,
 * which a call needs if it has type arguments but leaves `Input` at its default, `never`.
 */
export type SchemaOption<Output, Input> = StandardSchema<Output> | SchemaWithInput<Output, Input>

/**
 * What a block's writes accept in addition to the output of its schema. An input of `unknown`, as in `z.ZodType<Mail>`,
 * adds nothing, so that writes are still checked.
 */
export type KnownInput<Input> = unknown extends Input ? never : Input

export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly unknown[] | undefined
}
