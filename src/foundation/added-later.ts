/**
 * The type of a member that was added to an interface after programs could construct that interface. Declare the member
 * as optional: `name?: AddedLater<string>`.
 *
 * Dure always sets such a member, to a value of the type in the brackets. A required member would break a test's fake that
 * omits it, and a plain optional one would break a handler that uses it without a check. Only `any` permits both.
 */
// biome-ignore lint/suspicious/noExplicitAny: see above
export type AddedLater<_Actual> = any

/**
 * The handler `(argument: Argument) => Result`, whose argument has exact types in place of `AddedLater`.
 *
 * The property makes TypeScript compare this type in both directions when it is a method's parameter. A subclass or a fake
 * can therefore implement the method with a handler of `Job`, although the method declares one of `DeliveredJob`.
 */
export interface ExactHandler<Argument, Result> {
  (argument: Argument): Result
  readonly length?: number
}

/**
 * `Exact` in a call of a method with the type parameter `IsCall = true`. `Parameters` and spies replace that parameter with
 * `unknown`, so they see `Plain`, and can pass a fake to the handler. Overloads would do the same, but TypeScript cannot
 * call an overloaded method on a union, such as the elements of `[orders, payments]`.
 */
export type ExactInCall<IsCall, Exact, Plain> = [IsCall] extends [true] ? Exact : Plain
