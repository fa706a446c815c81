//! SORT, without its look-ups in other keys (BY and GET).

use super::lists::{self, End};
use super::members::{self, Member};
use super::prelude::*;

pub(super) const COMMANDS: &[Command] = &commands! {
    "sort", 1.., Write, sort;
    "sort_ro", 1.., Read, sort;
};

async fn sort(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let key = args.word()?;
    let (mut is_descending, mut is_alphabetic, mut offset, mut count, mut target) =
        (false, false, 0, -1, None);
    while let Some(option) = args.keyword() {
        match &*option {
            "asc" | "desc" => is_descending = option == "desc",
            "alpha" => is_alphabetic = true,
            "limit" => (offset, count) = (args.integer()?.max(0) as usize, args.integer()?),
            "store" if txn.is_writing => target = Some(args.word()?),
            other => return Err(unsupported(args.name, other)),
        }
    }
    let values = match txn.find(key).await? {
        None => Vec::new(),
        Some(list @ Object { kind: Kind::List, .. }) => lists::read(txn, &list, 0..list.length).await?,
        Some(set @ Object { kind: Kind::Set | Kind::SortedSet, .. }) => {
            members::names(&members::all(txn, &set).await?)
        }
        Some(_) => return Err(WRONG_TYPE),
    };
    let scored = |name: Bytes| {
        Some(Member { value: Float8(if is_alphabetic { 0.0 } else { args::float(&name)? }), name })
    };
    let all = values.into_iter().map(scored).collect::<Option<Vec<_>>>();
    let mut all = all.ok_or(refused("ERR One or more scores can't be converted into double"))?;
    all.sort_by(|a, b| if is_descending { b.order(a) } else { a.order(b) });
    let values: Vec<_> =
        all.into_iter().skip(offset).take(count.try_into().unwrap_or(usize::MAX)).map(|it| it.name).collect();
    let Some(target) = target else { return Ok(Reply::array(values)) };
    let mut list = txn.overwrite(target, Kind::List).await?;
    lists::push(txn, &mut list, End::Last, &values).await?;
    txn.save(&list, "sortstore");
    Ok(list.length.into())
}
