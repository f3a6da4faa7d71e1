/**
 * Lets a released interface gain a member. Programs from before make such objects without it, as test
 * doubles do, and later programs use it without a check. An optional property serves only the first,
 * and a required one only the second. Types only; `test/kept/programs` has the cases.
 */

/** Lets an interface extend a conditional type. Only a comment of this form reaches the .d.ts file. */
// biome-ignore lint/suspicious/noTsIgnore: the users' compiler may not report this.
/** @ts-ignore The compiler cannot prove that this interface is a `Base`. */
export interface MembersOf<Base extends object> extends Base {}

/**
 * Members that are required where they are read, but may be left out. The compiler treats a property
 * of a union in this way if one side has it only through an index signature.
 */
export type Omissible<Members extends object> = MembersOf<Members | Record<string, never>>

// biome-ignore lint/suspicious/noExplicitAny: no other type suits every use.
export type Unchecked = any
