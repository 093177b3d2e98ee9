// An application may load several copies of this package, through its dependencies or a bundle.

/**
 * Makes `instanceof` accept the instances of every copy of a class. `resembles` recognizes those of
 * releases that have no brand.
 */
export function brand(kind: Function, name: string, resembles?: (value: any) => boolean): void {
  const mark = Symbol.for(`fairlead.${name}`);
  Object.defineProperty(kind.prototype, mark, { value: true });
  Object.defineProperty(kind, Symbol.hasInstance, {
    value(this: Function, value: any): boolean {
      // An application's subclasses inherit this method.
      if (this !== kind) return Function.prototype[Symbol.hasInstance].call(this, value);
      return value?.[mark] === true || (!!resembles && value?.name === name && resembles(value));
    },
  });
}
