/** Defines nominal types over primitives. Only the module that owns a brand creates values of it. */

declare const brand: unique symbol;

export type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };
