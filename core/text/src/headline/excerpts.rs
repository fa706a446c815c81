//! Chooses the tokens that a headline shows. It starts from the covers, the shortest stretches that satisfy the query, and widens or cuts
//! them to the wanted number of words.

use super::{Options, Token};
use crate::matching::satisfies;
use crate::parser::Kind;
use orrery_base::{Governor, Result};
use orrery_types::text_backed::tsquery::Node;
use std::ops::Range;

pub(super) struct Chooser<'a> {
    pub(super) tokens: &'a [Token<'a>],
    pub(super) query: Option<&'a Node>,
    pub(super) options: &'a Options,
    pub(super) governor: &'a Governor,
}

/// The tokens from `first` to `last`, with their numbers of words and of the query's words.
#[derive(Clone, Copy)]
struct Excerpt {
    first: usize,
    last: usize,
    words: i64,
    hits: i64,
}

impl Chooser<'_> {
    /// Ranges of tokens, ascending.
    pub(super) fn choose(&self) -> Result<Vec<Range<usize>>> {
        let chosen = match self.options.max_fragments {
            0 if self.options.shows_all => return Ok(std::iter::once(0..self.tokens.len()).collect()),
            0 => Vec::from_iter(self.best_excerpt()?),
            _ => self.best_fragments()?,
        };
        let opening = (chosen.is_empty() && !self.tokens.is_empty())
            .then(|| self.take(0, self.tokens.len() - 1, self.options.min_words));
        Ok(chosen.into_iter().chain(opening).map(|it| it.first..it.last + 1).collect())
    }

    fn is_word(&self, at: usize) -> bool {
        let kind = self.tokens[at].kind;
        !matches!(kind, Kind::Blank | Kind::Tag) && !kind.has_pieces()
    }

    fn is_hit(&self, at: usize) -> bool {
        self.tokens[at].hit.is_some() && !self.tokens[at].is_repeat
    }

    /// An excerpt should not begin or end with a number or a short word.
    fn is_good_edge(&self, at: usize) -> bool {
        use Kind::{Decimal, Entity, Protocol, Scientific, Signed, Unsigned, Version};
        let Token { kind, text, .. } = self.tokens[at];
        let is_weak = matches!(kind, Decimal | Entity | Protocol | Scientific | Signed | Unsigned | Version);
        self.is_hit(at) || self.is_word(at) && !is_weak && text.len() as i64 > self.options.short_word_bytes
    }

    fn count(&self, excerpt: &mut Excerpt, at: usize, sign: i64) {
        excerpt.words += sign * i64::from(self.is_word(at));
        excerpt.hits += sign * i64::from(self.is_hit(at));
    }

    fn grow_right(&self, excerpt: &mut Excerpt, goes_on: impl Fn(&Excerpt) -> bool) {
        while excerpt.last + 1 < self.tokens.len() && goes_on(excerpt) {
            excerpt.last += 1;
            self.count(excerpt, excerpt.last, 1);
        }
    }

    fn grow_left(&self, excerpt: &mut Excerpt, goes_on: impl Fn(&Excerpt) -> bool) {
        while excerpt.first > 0 && goes_on(excerpt) {
            excerpt.first -= 1;
            self.count(excerpt, excerpt.first, 1);
        }
    }

    fn shrink_right(&self, excerpt: &mut Excerpt, goes_on: impl Fn(&Excerpt) -> bool) {
        while excerpt.last > excerpt.first && goes_on(excerpt) {
            self.count(excerpt, excerpt.last, -1);
            excerpt.last -= 1;
        }
    }

    /// From `first` up to `last`, or to so many words.
    fn take(&self, first: usize, last: usize, words: i64) -> Excerpt {
        let mut excerpt = Excerpt { first, last: first, words: 0, hits: 0 };
        self.count(&mut excerpt, first, 1);
        self.grow_right(&mut excerpt, |it| it.last < last && it.words < words);
        excerpt
    }

    /// The first and last token of each cover that is not far too long.
    fn covers(&self) -> Result<Vec<(usize, usize)>> {
        let Some(query) = self.query else { return Ok(Vec::new()) };
        let length_max =
            (self.options.max_words * 10).max(100).saturating_mul(self.options.max_fragments.max(1));
        let hits: Vec<usize> = (0..self.tokens.len()).filter(|at| self.tokens[*at].hit.is_some()).collect();
        let mut covers = Vec::new();
        for (place, &first) in hits.iter().enumerate() {
            for &last in hits[place..].iter().take_while(|last| ((**last - first) as i64) < length_max) {
                if satisfies(&&self.tokens[first..=last], query, self.governor)? {
                    covers.push((first, last));
                    break;
                }
            }
        }
        Ok(covers)
    }

    fn best_excerpt(&self) -> Result<Option<Excerpt>> {
        let (mut best, mut best_score) = (None, None);
        for (first, last) in self.covers()? {
            let excerpt = self.around(first, last);
            self.governor.spend(excerpt.last - excerpt.first)?;
            let score = Some((excerpt.last >= last, excerpt.hits, self.is_good_edge(excerpt.last)));
            if score > best_score {
                (best, best_score) = (Some(excerpt), score);
            }
        }
        Ok(best)
    }

    fn around(&self, first: usize, last: usize) -> Excerpt {
        let Options { min_words, max_words, .. } = *self.options;
        let mut excerpt = self.take(first, last, max_words);
        if excerpt.words >= max_words {
            // PostgreSQL starts to look for a good end at the token after the cut.
            if excerpt.last < last && !self.is_good_edge(excerpt.last + 1) {
                let next = excerpt.last + 1;
                self.count(&mut excerpt, next, -1);
                self.shrink_right(&mut excerpt, |it| it.words > min_words && !self.is_good_edge(it.last));
            }
            return excerpt;
        }
        let needs_more = |words, edge| words < max_words && (words < min_words || !self.is_good_edge(edge));
        self.grow_right(&mut excerpt, |it| needs_more(it.words, it.last));
        if excerpt.words < min_words {
            self.grow_left(&mut excerpt, |it| needs_more(it.words, it.first));
        }
        excerpt
    }

    /// The covers, cut into pieces that are short enough and have a hit at each end.
    fn fragments(&self) -> Result<Vec<Excerpt>> {
        let mut all = Vec::new();
        for (mut from, last) in self.covers()? {
            while from <= last {
                let first = (from..last).find(|at| self.is_hit(*at)).unwrap_or(last);
                let mut piece = self.take(first, last, self.options.max_words);
                piece.last = last.min(piece.last + 1);
                if piece.last < last {
                    self.shrink_right(&mut piece, |it| !self.is_hit(it.last));
                }
                from = piece.last + 1;
                all.push(piece);
            }
            self.governor.check_growing(size_of_val(&all[..]))?;
        }
        Ok(all)
    }

    fn best_fragments(&self) -> Result<Vec<Excerpt>> {
        let (mut candidates, mut chosen) = (self.fragments()?, Vec::<Excerpt>::new());
        while (chosen.len() as i64) < self.options.max_fragments
            && let Some(&best) = candidates.iter().min_by_key(|it| (-it.hits, it.words))
        {
            self.governor.spend(candidates.len() + chosen.len())?;
            let place = chosen.partition_point(|it| it.first < best.first);
            let free = chosen[..place].last().map_or(0, |it| it.last + 1)
                ..chosen.get(place).map_or(usize::MAX, |it| it.first);
            let wide = self.widened(best, free);
            candidates.retain(|it| it.last < wide.first || it.first > wide.last);
            chosen.insert(place, wide);
        }
        Ok(chosen)
    }

    /// With context on both sides, from the tokens that no other fragment shows.
    fn widened(&self, core: Excerpt, free: Range<usize>) -> Excerpt {
        let (mut wide, max_words) = (core, self.options.max_words);
        self.grow_left(&mut wide, |it| {
            it.first > free.start && it.words - core.words < (max_words - core.words) / 2
        });
        while wide.first < core.first && !self.is_good_edge(wide.first) {
            wide.words -= i64::from(self.is_word(wide.first));
            wide.first += 1;
        }
        self.grow_right(&mut wide, |it| it.last + 1 < free.end && it.words < max_words);
        self.shrink_right(&mut wide, |it| it.last > core.last && !self.is_good_edge(it.last));
        wide
    }
}
